# Who may reach whom. The ports stand in docs/operator/ports-and-files.md. There is no port for ssh: Session Manager
# opens shells (see the output shell).

resource "aws_security_group" "balancer" {
  name        = "${var.name}-balancer"
  description = "Stackato: the load balancer"
  vpc_id      = aws_vpc.this.id
  tags        = merge(local.tags, { Name = "${var.name}-balancer" })
}

resource "aws_security_group" "machines" {
  name        = "${var.name}-machines"
  description = "Stackato: all machines of the cluster"
  vpc_id      = aws_vpc.this.id
  tags        = merge(local.tags, { Name = "${var.name}-machines" })
}

locals {
  public_ports = [80, 443]
  health_port  = 7304

  # From any machine of the cluster to any other. Each service behind them knows its callers by certificate or key.
  cluster_ports = {
    "rpc"           = { protocol = "tcp", from = 7300, to = 7300 }
    "gossip-tcp"    = { protocol = "tcp", from = 7301, to = 7301 }
    "gossip-udp"    = { protocol = "udp", from = 7301, to = 7301 }
    "api"           = { protocol = "tcp", from = 7303, to = 7303 }
    "consul-rpc"    = { protocol = "tcp", from = 8300, to = 8301 }
    "consul-gossip" = { protocol = "udp", from = 8301, to = 8301 }
    "nomad-rpc"     = { protocol = "tcp", from = 4647, to = 4648 }
    "nomad-gossip"  = { protocol = "udp", from = 4648, to = 4648 }
    "apps-tcp"      = { protocol = "tcp", from = 20000, to = 32000 }
    "apps-udp"      = { protocol = "udp", from = 20000, to = 32000 }
    "data-services" = { protocol = "tcp", from = 12000, to = 19999 }
  }
}

resource "aws_vpc_security_group_ingress_rule" "balancer" {
  for_each          = { for p in setproduct(var.clients, local.public_ports) : "${p[0]}-${p[1]}" => { cidr = p[0], port = p[1] } }
  security_group_id = aws_security_group.balancer.id
  description       = "clients"
  cidr_ipv4         = each.value.cidr
  ip_protocol       = "tcp"
  from_port         = each.value.port
  to_port           = each.value.port
}

resource "aws_vpc_security_group_egress_rule" "balancer" {
  for_each                     = toset([for p in concat(local.public_ports, [local.health_port]) : tostring(p)])
  security_group_id            = aws_security_group.balancer.id
  referenced_security_group_id = aws_security_group.machines.id
  ip_protocol                  = "tcp"
  from_port                    = tonumber(each.value)
  to_port                      = tonumber(each.value)
  tags                         = merge(local.tags, { Name = "routers" })
}

resource "aws_vpc_security_group_ingress_rule" "routers" {
  for_each                     = toset([for p in concat(local.public_ports, [local.health_port]) : tostring(p)])
  security_group_id            = aws_security_group.machines.id
  referenced_security_group_id = aws_security_group.balancer.id
  ip_protocol                  = "tcp"
  from_port                    = tonumber(each.value)
  to_port                      = tonumber(each.value)
  tags                         = merge(local.tags, { Name = "load balancer" })
}

resource "aws_vpc_security_group_ingress_rule" "machines" {
  for_each                     = local.cluster_ports
  security_group_id            = aws_security_group.machines.id
  referenced_security_group_id = aws_security_group.machines.id
  ip_protocol                  = each.value.protocol
  from_port                    = each.value.from
  to_port                      = each.value.to
  tags                         = merge(local.tags, { Name = each.key })
}

resource "aws_vpc_security_group_egress_rule" "machines" {
  security_group_id = aws_security_group.machines.id
  description       = "everywhere"
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}
