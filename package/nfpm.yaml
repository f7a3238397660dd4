# The Debian package of a node; scripts/deb fills in the variables and calls nfpm.
name: stackato
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: semver
section: admin
priority: optional
maintainer: Stackato <stackato@users.noreply.github.com>
homepage: https://github.com/stackato/stackato
description: |
  private platform-as-a-service: a node of a cluster
  Developers push apps with the Cloud Foundry client, operators run a cluster
  of machines of which each carries the roles that it is given.
  .
  This package makes a machine ready to become a node: "stackato-agent init"
  makes it the first of a cluster, "stackato-agent join" a member of one. It was
  built together with Nomad and Consul, which come under licences of their own.
depends:
  - libc6
  - docker.io | docker-ce
  - apparmor # where the kernel has it, Docker starts no container without
  - iptables
  - iproute2
  - procps
  - e2fsprogs
  - btrfs-progs
  - ca-certificates

contents:
  - {src: "${FILES}/bin/", dst: /opt/stackato/bin, type: tree, expand: true}
  - {src: /opt/stackato/bin/stackato-agent, dst: /usr/bin/stackato-agent, type: symlink}
  - {src: /opt/stackato/bin/kato, dst: /usr/bin/kato, type: symlink}
  - {src: /opt/stackato/bin/stackato, dst: /usr/bin/stackato, type: symlink}
  - {src: package/data-disk, dst: /usr/lib/stackato/data-disk, file_info: {mode: 0755}}
  - {src: package/load-image, dst: /usr/lib/stackato/load-image, file_info: {mode: 0755}}
  - {src: package/install-package, dst: /usr/lib/stackato/install-package, file_info: {mode: 0755}}
  - {src: package/clear-machine, dst: /usr/lib/stackato/clear-machine, file_info: {mode: 0755}}
  - {src: package/sysctl.conf, dst: /usr/lib/sysctl.d/60-stackato.conf, file_info: {mode: 0644}}
  - {src: package/stackato-agent.service, dst: /lib/systemd/system/stackato-agent.service, file_info: {mode: 0644}}
  - {src: package/stackato-data-disk.service, dst: /lib/systemd/system/stackato-data-disk.service, file_info: {mode: 0644}}
  - {src: package/stackato-first-boot.service, dst: /lib/systemd/system/stackato-first-boot.service, file_info: {mode: 0644}}
  - {src: package/stackato-image@.service, dst: /lib/systemd/system/stackato-image@.service, file_info: {mode: 0644}}
  - {src: package/agent.yml, dst: /etc/stackato/agent.yml, type: config, file_info: {mode: 0644}}
  - {src: package/lintian-overrides, dst: /usr/share/lintian/overrides/stackato, file_info: {mode: 0644}}
  - {src: docs/operator/machines.md, dst: /usr/share/doc/stackato/machines.md, file_info: {mode: 0644}}
  - {src: "${FILES}/doc/", dst: /usr/share/doc/stackato, type: tree, expand: true}

scripts:
  postinstall: package/postinst
  preremove: package/prerm
  postremove: package/postrm
deb:
  compression: zstd
