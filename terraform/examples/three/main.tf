# Three machines with all roles: the smallest cluster that survives the loss of a machine.
#   terraform init && terraform apply -var domain=paas.example.com -var image=ami-…

variable "domain" { type = string }
variable "image" { type = string }

module "stackato" {
  source      = "../.."
  domain      = var.domain
  image       = var.image
  controllers = { type = "t3.xlarge", disk = 100, roles = ["controller", "router", "dea", "data-services"] }
  workers     = {}
}

output "next_steps" { value = module.stackato.next_steps }
output "cluster" { value = module.stackato.cluster }
