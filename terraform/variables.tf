variable "domain" {
  description = "Domain of the cluster, such as paas.example.com. Apps get names below it; it and *.DOMAIN must lead to the load balancer. It cannot be changed later."
  type        = string
  validation {
    condition     = can(regex("^([a-z0-9]([a-z0-9-]*[a-z0-9])?\\.)+[a-z]{2,}$", var.domain))
    error_message = "Write the domain in small letters with at least one dot, such as paas.example.com."
  }
}

variable "image" {
  description = "AMI with Stackato, made by packer/ (see docs/operator/aws.md)."
  type        = string
  validation {
    condition     = startswith(var.image, "ami-")
    error_message = "An AMI's id begins with ami-. Build one: docs/operator/aws.md."
  }
}

variable "name" {
  description = "Shown in the names of all resources. Clusters of the same name stay apart."
  type        = string
  default     = "stackato"
  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{0,19}$", var.name))
    error_message = "Use up to 20 small letters, digits and dashes; begin with a letter."
  }
}

variable "dns_zone_id" {
  description = "Route 53 zone in which the names of the domain are made. Null: make them yourself, the output next_steps says how."
  type        = string
  default     = null
}

variable "cidr" {
  description = "Addresses of the cluster's own network."
  type        = string
  default     = "10.20.0.0/16"
  validation {
    condition     = can(cidrnetmask(var.cidr)) && can(regex("/(1[6-9]|2[0-2])$", var.cidr))
    error_message = "Write an IPv4 network from /16 to /22, such as 10.20.0.0/16."
  }
}

variable "zones" {
  description = "How many availability zones the machines are spread over."
  type        = number
  default     = 3
  validation {
    condition     = var.zones >= 1 && var.zones <= 6
    error_message = "One to six zones are possible."
  }
}

variable "private" {
  description = "Machines have no public addresses and reach the internet through a NAT gateway (about 35 USD a month)."
  type        = bool
  default     = true
}

variable "clients" {
  description = "Networks that may reach apps and the API on ports 80 and 443."
  type        = list(string)
  default     = ["0.0.0.0/0"]
  validation {
    condition     = alltrue([for c in var.clients : can(cidrnetmask(c))])
    error_message = "Write IPv4 networks, such as 203.0.113.0/24; a single address ends in /32."
  }
}

variable "controllers" {
  description = "Machines that hold the cluster's state. One may fail of three, two of five, none of one."
  type = object({
    count = optional(number, 3)
    type  = optional(string, "t3.large")
    disk  = optional(number, 50)
    roles = optional(list(string), ["controller", "router"])
  })
  default = {}
  validation {
    condition     = contains([1, 3, 5], var.controllers.count)
    error_message = "Take 1, 3 or 5 controllers: an even number survives no more losses than one less."
  }
  validation {
    condition     = contains(var.controllers.roles, "controller")
    error_message = "The roles of controllers must include controller."
  }
}

variable "data_nodes" {
  description = "Machines for data services; their data lie on volumes that outlive them. Three give replicated plans."
  type = object({
    count = optional(number, 0)
    type  = optional(string, "r6i.large")
    disk  = optional(number, 100)
    roles = optional(list(string), ["data-services"])
  })
  default = {}
  validation {
    condition     = var.data_nodes.count >= 0 && var.data_nodes.count <= 40 && !contains(var.data_nodes.roles, "controller")
    error_message = "Up to 40 data nodes are possible. For machines that are controllers too, add the roles to the variable controllers."
  }
}

variable "workers" {
  description = "Groups of machines that keep nothing and may be replaced at any time, by name."
  type = map(object({
    roles = optional(list(string), ["dea"])
    type  = optional(string, "m6i.large")
    disk  = optional(number, 100)
    min   = optional(number, 2)
    max   = optional(number, 10)
    # Free memory for apps, in MB over all machines of the group, below which it grows. 0: it keeps its size.
    free_memory = optional(number, 8192)
  }))
  default = { dea = {} }
  validation {
    condition     = alltrue([for g in values(var.workers) : !contains(g.roles, "controller") && g.min <= g.max])
    error_message = "Workers cannot have the role controller, whose state must outlive its machine; min must not exceed max."
  }
}

variable "tags" {
  description = "Added to every resource."
  type        = map(string)
  default     = {}
}
