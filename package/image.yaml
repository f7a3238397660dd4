# The Debian package of a container image, of apps or of data services; scripts/deb fills in the variables and calls nfpm.
name: stackato-${KIND}
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: semver
section: admin
priority: optional
maintainer: Stackato <stackato@users.noreply.github.com>
homepage: https://github.com/stackato/stackato
description: |
  private platform-as-a-service: the image that ${RUNS} run in
  Machines that run ${RUNS} need it. It is loaded into Docker at the
  installation and whenever it is missing there.
depends:
  - stackato

contents:
  - {src: "${FILES}/image.tar", dst: "/usr/share/stackato/${KIND}.tar", expand: true, file_info: {mode: 0644}}
  - {src: "${FILES}/name", dst: "/usr/share/stackato/${KIND}-image", expand: true, file_info: {mode: 0644}}
  - {src: ../stackato-image@.service, dst: "/lib/systemd/system/multi-user.target.wants/stackato-image@${KIND}.service", type: symlink, expand: true}
  - {src: "${FILES}/doc/", dst: "/usr/share/doc/stackato-${KIND}", type: tree, expand: true}

scripts:
  postinstall: package/image-postinst
deb:
  compression: zstd
