# Runs without an account, with Terraform 1.11 or newer: terraform init && terraform test
# Only plans: the volumes refuse to be destroyed, also by a test.

mock_provider "aws" {
  override_during = plan
  mock_data "aws_region" {
    defaults = { name = "eu-west-1" }
  }
  mock_data "aws_availability_zones" {
    defaults = { names = ["eu-west-1a", "eu-west-1b", "eu-west-1c"] }
  }
  mock_data "aws_iam_policy_document" {
    defaults = { json = "{}" }
  }
  mock_resource "aws_vpc" {
    defaults = { id = "vpc-1" }
  }
  mock_resource "aws_s3_bucket" {
    defaults = { id = "blobs-1", arn = "arn:aws:s3:::blobs-1" }
  }
  mock_resource "aws_ssm_parameter" {
    defaults = { arn = "token" }
  }
  mock_resource "aws_launch_template" {
    defaults = { id = "lt-1" }
  }
  mock_resource "aws_lb" {
    defaults = { arn = "arn:aws:elasticloadbalancing:eu-west-1:123456789012:loadbalancer/net/stk/1" }
  }
  mock_resource "aws_lb_target_group" {
    defaults = { arn = "arn:aws:elasticloadbalancing:eu-west-1:123456789012:targetgroup/stk/1" }
  }
}

variables {
  domain = "paas.example.com"
  image  = "ami-1"
}

run "defaults" {
  command = plan
  assert {
    condition     = length(aws_instance.keeper) == 3 && length(distinct(values(aws_ebs_volume.keeper)[*].availability_zone)) == 3
    error_message = "There must be three controllers, each in a zone of its own."
  }
  assert {
    condition     = alltrue([for v in aws_ebs_volume.keeper : v.encrypted])
    error_message = "Volumes must be encrypted."
  }
  assert {
    condition = alltrue([for m in concat(values(aws_instance.keeper)[*].metadata_options[0], values(aws_launch_template.worker)[*].metadata_options[0]) :
    m.http_tokens == "required" && m.http_put_response_hop_limit == 1])
    error_message = "Containers must not reach the metadata service."
  }
  assert {
    condition     = [for name, m in aws_instance.keeper : name if strcontains(m.user_data, "\"init\"")] == ["controller-1"]
    error_message = "One machine founds the cluster, and only one."
  }
  assert {
    condition     = alltrue([for m in aws_instance.keeper : yamldecode(m.user_data).stackato.join.primaries == ["provider=aws region=eu-west-1 tag_key=stackato-controller-of tag_value=vpc-1"]])
    error_message = "Machines must join the controllers of their own cluster."
  }
  assert {
    condition     = yamldecode(aws_instance.keeper["controller-1"].user_data).stackato.init.settings["cloud/blobs"] == "s3://blobs-1?region=eu-west-1"
    error_message = "Packages and droplets must go to the bucket."
  }
  assert {
    condition     = keys(yamldecode(aws_instance.keeper["controller-1"].user_data).stackato.init.settings["machines/groups"]) == [aws_autoscaling_group.worker["dea"].name]
    error_message = "The cluster must know its groups of workers."
  }
  assert {
    condition     = yamldecode(base64decode(aws_launch_template.worker["dea"].user_data)).stackato.join.token_parameter == "/stackato/vpc-1/join/worker-dea"
    error_message = "Workers must join with the token of their kind."
  }
  assert {
    condition     = length([for r in aws_vpc_security_group_ingress_rule.balancer : r if !contains([80, 443], r.from_port)]) == 0
    error_message = "Only 80 and 443 are open to clients."
  }
  assert {
    condition     = length([for r in concat(values(aws_vpc_security_group_ingress_rule.machines), values(aws_vpc_security_group_ingress_rule.routers)) : r if r.cidr_ipv4 != null]) == 0
    error_message = "No port of a machine is open to addresses, only to other groups."
  }
}

run "single_machine" {
  command = plan
  variables {
    zones       = 1
    private     = false
    controllers = { count = 1, roles = ["controller", "router", "dea", "data-services"] }
    workers     = {}
  }
  assert {
    condition     = length(aws_instance.keeper) == 1 && length(aws_nat_gateway.this) == 0 && length(aws_autoscaling_group.worker) == 0
    error_message = "One machine needs neither a NAT gateway nor groups."
  }
}

run "data_nodes_and_routers" {
  command = plan
  variables {
    data_nodes = { count = 3 }
    workers    = { router = { roles = ["router"] }, dea = {} }
  }
  assert {
    condition     = length(aws_ebs_volume.keeper) == 6
    error_message = "Data nodes have volumes of their own."
  }
  assert {
    condition     = length(aws_autoscaling_group.worker["router"].target_group_arns) > 0 && length(aws_autoscaling_group.worker["dea"].target_group_arns) == 0
    error_message = "The load balancer sends to routers alone."
  }
  assert {
    condition = { for kind, d in data.aws_iam_policy_document.rights : kind => [for s in d.statement : one(s.resources) if contains(s.actions, "s3:GetObject")] } == {
      controller = ["arn:aws:s3:::blobs-1/*"], data = ["arn:aws:s3:::blobs-1/*/backups/*"], worker-dea = [], worker-router = []
    }
    error_message = "Controllers read the bucket, data nodes the backups in it, and workers nothing."
  }
  assert {
    condition = alltrue([for kind, d in data.aws_iam_policy_document.rights :
    [for s in d.statement : one(s.resources) if contains(s.actions, "ssm:GetParameter")] == ["token"] if kind != "controller"])
    error_message = "Only controllers may read more parameters than their own join token."
  }
}

run "two_controllers_are_refused" {
  command = plan
  variables { controllers = { count = 2 } }
  expect_failures = [var.controllers]
}

run "a_worker_is_no_controller" {
  command = plan
  variables { workers = { x = { roles = ["controller"] } } }
  expect_failures = [var.workers]
}

run "networks_are_checked" {
  command = plan
  variables {
    cidr    = "10.20.0.0/24"
    clients = ["203.0.113.7"]
  }
  expect_failures = [var.cidr, var.clients]
}

run "a_domain_is_needed" {
  command = plan
  variables { domain = "localhost" }
  expect_failures = [var.domain]
}
