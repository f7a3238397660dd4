#!/bin/sh
# Has Packer make an image for QEMU and KVM from a Debian 12 image of your own: usage: qemu.sh OUT.qcow2 BASE.qcow2 PACKAGES
#
# PACKAGES is the folder with the packages. The machine is provisioned like an AMI. Needs packer, qemu-system-x86, ovmf
# and ssh-keygen. Without a base image, disk.sh is quicker.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d "$1.XXXXXX")
trap 'rm -rf "$work"' EXIT

ssh-keygen -q -t ed25519 -N '' -f "$work/key"
mkdir "$work/seed"
echo 'instance-id: packer' >"$work/seed/meta-data"
: >"$work/seed/vendor-data"
printf '#cloud-config\ndisable_root: false\nssh_authorized_keys: [%s]\n' "$(cat "$work/key.pub")" >"$work/seed/user-data"

accelerator=tcg images='["stack"]'
if [ -d /sys/module/kvm_intel ] || [ -d /sys/module/kvm_amd ]; then accelerator=kvm; fi
if [ -e "$3/stackato-services_amd64.deb" ]; then images='["stack", "services"]'; fi
CHECKPOINT_DISABLE=1 PACKER_CACHE_DIR=$work packer build -color=false -only=qemu.amd64 -var "base=$(realpath "$2")" -var "work=$work" \
	-var "packages=$3" -var "images=$images" -var "accelerator=$accelerator" -var session_manager= "$here"
mv "$work/out/stackato.qcow2" "$1"
