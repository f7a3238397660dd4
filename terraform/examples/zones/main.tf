# For production: controllers, data nodes and workers apart, each spread over three zones.
#   terraform init && terraform apply -var domain=paas.example.com -var image=ami-… -var dns_zone_id=Z…

variable "domain" { type = string }
variable "image" { type = string }
variable "dns_zone_id" {
  type    = string
  default = null
}

module "stackato" {
  source      = "../.."
  domain      = var.domain
  image       = var.image
  dns_zone_id = var.dns_zone_id
  data_nodes  = { count = 3 }
  workers = {
    dea    = { min = 3, max = 12 }
    router = { roles = ["router"], type = "c6i.large", disk = 20, min = 2, max = 4 }
  }
}

output "next_steps" { value = module.stackato.next_steps }
output "cluster" { value = module.stackato.cluster }
