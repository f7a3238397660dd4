# Images of machines that set themselves up at their first boot (docs/operator/machines.md):
#
#   packer build -only=amazon-ebs.amd64 packer/
#
# It needs no more than Packer 1.6.6, Debian's. qemu.sh runs the source for QEMU and KVM.

variable "packages" {
  type        = string
  default     = "build"
  description = "Where `make deb STACK=full` has put the packages, made on a machine of the image's architecture."
}

variable "region" {
  type        = string
  default     = "eu-west-1"
  description = "AWS region in which the image is built."
}

variable "session_manager" {
  type        = string
  default     = "https://s3.amazonaws.com/ec2-downloads-windows/SSMAgent/latest"
  description = "Where AWS offers its agent for Session Manager. Machines of terraform/ have no other way in, and Debian does not have it."
}

variable "images" {
  type        = list(string)
  default     = ["stack", "services"]
  description = "The container images that machines get: that of apps and that of data services."
}

variable "base" {
  type        = string
  default     = "debian-12-genericcloud-amd64.qcow2"
  description = "For QEMU: a disk with Debian 12 and cloud-init that boots by UEFI."
}

variable "work" {
  type        = string
  default     = "build/qemu"
  description = "For QEMU: a folder with the SSH key `key`, and user data in seed/ that let root in with it. The image goes to out/."
}

variable "accelerator" {
  type        = string
  default     = "kvm"
  description = "For QEMU: kvm, or tcg on a machine without it."
}

locals {
  name     = "stackato-${formatdate("YYYYMMDD-hhmm", timestamp())}"
  packages = concat(["stackato"], formatlist("stackato-%s", var.images))
}

source "amazon-ebs" "amd64" {
  region        = var.region
  instance_type = "t3.medium"
  ami_name      = "${local.name}-amd64"
  ssh_username  = "admin"
  ena_support   = true

  # Debian's own image, whose boot mode ours inherits.
  source_ami_filter {
    owners      = ["136693071363"]
    most_recent = true
    filters     = { name = "debian-12-amd64-*", architecture = "x86_64" }
  }
  launch_block_device_mappings {
    device_name           = "/dev/xvda"
    volume_type           = "gp3"
    volume_size           = 20
    iops                  = 3000
    throughput            = 125
    delete_on_termination = true
  }
  tags = { Name = local.name }
}

source "amazon-ebs" "arm64" {
  region        = var.region
  instance_type = "t4g.medium"
  ami_name      = "${local.name}-arm64"
  ssh_username  = "admin"
  ena_support   = true

  source_ami_filter {
    owners      = ["136693071363"]
    most_recent = true
    filters     = { name = "debian-12-arm64-*", architecture = "arm64" }
  }
  launch_block_device_mappings {
    device_name           = "/dev/xvda"
    volume_type           = "gp3"
    volume_size           = 20
    iops                  = 3000
    throughput            = 125
    delete_on_termination = true
  }
  tags = { Name = local.name }
}

source "qemu" "amd64" {
  iso_url              = var.base
  iso_checksum         = "none" # a file of the operator's
  disk_image           = true
  disk_size            = "20G"
  disk_compression     = true
  format               = "qcow2"
  output_directory     = "${var.work}/out"
  vm_name              = "stackato.qcow2"
  accelerator          = var.accelerator
  headless             = true
  memory               = 3072
  cpus                 = 2
  http_directory       = "${var.work}/seed"
  ssh_username         = "root"
  ssh_private_key_file = "${var.work}/key"
  ssh_timeout          = "30m"
  shutdown_command     = "systemctl poweroff"

  qemuargs = [
    ["-bios", "/usr/share/ovmf/OVMF.fd"],
    ["-serial", "file:${var.work}/console"],
    ["-smbios", "type=1,serial=ds=nocloud-net;s=http://10.0.2.2:{{ .HTTPPort }}/"],
  ]
}

build {
  sources = ["source.amazon-ebs.amd64", "source.amazon-ebs.arm64", "source.qemu.amd64"]

  provisioner "file" {
    except      = ["amazon-ebs.arm64"]
    sources     = formatlist("%s/%s_amd64.deb", var.packages, local.packages)
    destination = "/tmp/"
  }
  provisioner "file" {
    only        = ["amazon-ebs.arm64"]
    sources     = formatlist("%s/%s_arm64.deb", var.packages, local.packages)
    destination = "/tmp/"
  }
  provisioner "shell" {
    script           = "${path.root}/provision.sh"
    environment_vars = ["SESSION_MANAGER=${var.session_manager}"]
    execute_command  = "sudo -n env {{ .Vars }} sh '{{ .Path }}'"
  }
}
