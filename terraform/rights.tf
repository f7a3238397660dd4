# What machines may do in the account, and how they join.

# Join tokens, one for each kind of machine and good for its roles alone. The first controller fills them.
resource "aws_ssm_parameter" "token" {
  for_each = local.joining
  name     = "/stackato/${local.cluster}/join/${each.key}"
  type     = "SecureString"
  value    = "none yet"
  tags     = local.tags
  lifecycle {
    ignore_changes = [value]
  }
}

locals {
  # Kinds of machines that join, with the roles that their tokens allow.
  joining = merge(
    { controller = var.controllers.roles },
    var.data_nodes.count > 0 ? { data = var.data_nodes.roles } : {},
    { for name, group in var.workers : "worker-${name}" => group.roles },
  )

  # Kinds that use the bucket: controllers all of it, nodes with data services the backups.
  bucket_users = [for kind, roles in local.joining : kind if length(setintersection(roles, [
    "controller", "data-services", "filesystem", "mongodb", "mysql", "postgresql", "rabbit", "redis",
  ])) > 0]

  # Finds this cluster's controllers, and no others.
  auto_join = "provider=aws region=${local.region} tag_key=stackato-controller-of tag_value=${local.cluster}"

  # The block "stackato" of a machine that joins; see docs/operator/machines.md.
  join = { for kind, roles in local.joining : kind => {
    primaries       = [local.auto_join]
    roles           = roles
    token_parameter = aws_ssm_parameter.token[kind].name
  } }
}

data "aws_iam_policy_document" "machine" {
  statement {
    actions = ["sts:AssumeRole"]
    principals {
      type        = "Service"
      identifiers = ["ec2.amazonaws.com"]
    }
  }
}

resource "aws_iam_role" "machine" {
  for_each           = local.joining
  name_prefix        = "${var.name}-${substr(each.key, 0, 15)}-"
  assume_role_policy = data.aws_iam_policy_document.machine.json
  tags               = local.tags
}

resource "aws_iam_instance_profile" "machine" {
  for_each    = local.joining
  name_prefix = "${var.name}-${substr(each.key, 0, 15)}-"
  role        = aws_iam_role.machine[each.key].name
  tags        = local.tags
}

data "aws_iam_policy_document" "rights" {
  for_each = local.joining
  # Not AWS's policy AmazonSSMManagedInstanceCore: it lets a machine read every parameter, also the join token of controllers.
  statement {
    sid = "SessionManager"
    actions = [
      "ssm:UpdateInstanceInformation", "ssmmessages:CreateControlChannel", "ssmmessages:CreateDataChannel",
      "ssmmessages:OpenControlChannel", "ssmmessages:OpenDataChannel",
    ]
    resources = ["*"] # AWS knows no narrower right
  }
  statement {
    sid       = "FindControllers"
    actions   = ["ec2:DescribeInstances"]
    resources = ["*"] # EC2 knows no narrower right
  }
  statement {
    sid       = "ReadOwnToken"
    actions   = ["ssm:GetParameter"]
    resources = [aws_ssm_parameter.token[each.key].arn]
  }
  dynamic "statement" {
    for_each = each.key == "controller" ? [1] : []
    content {
      sid       = "OfferTokens"
      actions   = ["ssm:GetParameter", "ssm:PutParameter"]
      resources = [for t in aws_ssm_parameter.token : t.arn]
    }
  }
  dynamic "statement" {
    for_each = each.key == "controller" ? [1] : []
    content {
      sid = "SeeGroups"
      actions = [
        "autoscaling:DescribeAutoScalingGroups", "autoscaling:DescribeLifecycleHooks", "ec2:DescribeSpotInstanceRequests",
      ]
      resources = ["*"] # AWS knows no narrower right
    }
  }
  dynamic "statement" {
    for_each = each.key == "controller" && length(local.groups) > 0 ? [1] : []
    content {
      sid = "ResizeOwnGroups"
      actions = [
        "autoscaling:SetDesiredCapacity", "autoscaling:TerminateInstanceInAutoScalingGroup",
        "autoscaling:CompleteLifecycleAction", "autoscaling:RecordLifecycleActionHeartbeat",
      ]
      resources = [for name in values(local.groups) : "arn:aws:autoscaling:*:*:autoScalingGroup:*:autoScalingGroupName/${name}"]
    }
  }
  dynamic "statement" {
    for_each = contains(local.bucket_users, each.key) ? [1] : []
    content {
      sid       = "ListBucket"
      actions   = ["s3:ListBucket"]
      resources = [aws_s3_bucket.blobs.arn]
    }
  }
  dynamic "statement" {
    for_each = contains(local.bucket_users, each.key) ? [1] : []
    content {
      sid       = "KeepObjects"
      actions   = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"]
      resources = ["${aws_s3_bucket.blobs.arn}/${each.key == "controller" ? "*" : "*/backups/*"}"]
    }
  }
}

resource "aws_iam_role_policy" "rights" {
  for_each = local.joining
  name     = "stackato"
  role     = aws_iam_role.machine[each.key].name
  policy   = data.aws_iam_policy_document.rights[each.key].json
}
