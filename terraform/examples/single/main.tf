# One machine with all roles: to try Stackato, or for a small team that can wait for a machine to be replaced.
#   terraform init && terraform apply -var domain=paas.example.com -var image=ami-…

variable "domain" { type = string }
variable "image" { type = string }

module "stackato" {
  source      = "../.."
  domain      = var.domain
  image       = var.image
  zones       = 1
  private     = false # no NAT gateway
  controllers = { count = 1, type = "t3.xlarge", disk = 100, roles = ["controller", "router", "dea", "data-services"] }
  workers     = {}
}

output "next_steps" { value = module.stackato.next_steps }
output "cluster" { value = module.stackato.cluster }
