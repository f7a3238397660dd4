package e2e

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stackato/stackato/test/moto"
)

// TestMachineImage makes the image for QEMU and boots it: without user data it
// becomes a micro cloud, to which an app is pushed. kato upgrade brings it the
// image that apps run in.
func TestMachineImage(t *testing.T) {
	requireInstances(t)
	t.Setenv("SERVICES", "no") // TestAMI has them
	disk := filepath.Join(t.TempDir(), "stackato.qcow2")
	packages := releasePackages(t, "../..", "0.1.0-a", "small")
	began := time.Now()
	shell(t, `../../packer/disk.sh "$1" "$2"/*.deb`, disk, packages)
	t.Logf("the image was made in %s", time.Since(began).Round(time.Second))
	m := startInstance(t, "", disk)
	m.user = "debian"
	ctx := bounded(t, 40*time.Minute) // without KVM it takes a quarter of an hour
	u := m.cloud(ctx).newUser(t)
	u.push("hello", 1)

	stack, err := os.Open(filepath.Join(packages, "stackato-stack_amd64.deb"))
	must(t, err)
	defer stack.Close()
	_, err = m.feed(ctx, stack, "cat >/root/stack.deb")
	must(t, err)
	const image = "$(cat /usr/share/stackato/stack-image)"
	out, err := m.run(ctx, "docker rmi --force "+image+"; kato upgrade --in-place /root/stack.deb; docker image inspect "+image)
	must(t, err)
	t.Log(out)
}

// TestImageOnBase has Packer make the image for QEMU from one of Debian. It is clean.
func TestImageOnBase(t *testing.T) {
	requireInstances(t)
	t.Setenv("SERVICES", "no")
	base, image := filepath.Join(t.TempDir(), "base.qcow2"), filepath.Join(t.TempDir(), "stackato.qcow2")
	debianImage(t, base)
	packages := releasePackages(t, "../..", "0.1.0-a", "small")
	began := time.Now()
	shell(t, `../../packer/qemu.sh "$@"`, image, base, packages)
	t.Logf("the image was made in %s", time.Since(began).Round(time.Second))
	isClean(t, image)
}

// TestAMI has Packer make an AMI in an account that moto plays, from a machine that
// QEMU plays. The image is clean. A machine of it becomes what its user data say,
// and when it is replaced the new one is the old node again, by its volume, with
// its apps and the data of its services.
func TestAMI(t *testing.T) {
	requireInstances(t)
	ctx := bounded(t, 2*time.Hour) // without KVM
	dir := t.TempDir()
	image := filepath.Join(dir, "image.qcow2")
	debianImage(t, image)
	builder := startInstance(t, "", image)
	packerBuild(t, builder, releasePackages(t, "../..", "0.1.0-a", "small"))
	builder.stop()
	isClean(t, image)

	volume := filepath.Join(dir, "volume.qcow2")
	shell(t, `qemu-img create -q -f qcow2 "$1" 8G`, volume)
	boot := func(name string) *instance {
		disk := filepath.Join(dir, name)
		shell(t, `qemu-img create -q -f qcow2 -F qcow2 -b "$1" "$2"`, image, disk)
		return startInstance(t, `#cloud-config
stackato:
  data_disk: true
  init: {domain: `+domain+`, name: controller-1, roles: [controller, router, dea, data-services]}
`, disk, volume)
	}
	first := boot("first")
	u := first.cloud(ctx).newUser(t)
	u.awaitPlan("postgresql", "free")
	u.run("create-service", "postgresql", "free", "db", "--wait")
	u.run("push", "counter", "-b", "binary_buildpack", "-c", "./server", "-m", "64M", "-k", "64M", "-p", counter(t), "--no-start")
	u.run("bind-service", "counter", "db")
	u.run("start", "counter")
	count := func(c *cloud, n string) {
		must(t, c.WaitFor(ctx, "the app to count to "+n, func() error {
			return c.wants(ctx, appURL("counter")+"write/postgresql?n="+n, 200, regexp.MustCompile("count "+n))
		}))
	}
	count(u.cloud, "1")
	const identity = "cat /var/lib/stackato/node.json"
	was, err := first.run(ctx, identity)
	must(t, err)
	first.terminate()

	second := boot("second")
	count(second.cloud(ctx), "2")
	if is, err := second.run(ctx, identity); err != nil || is != was {
		t.Errorf("the machine that was replaced was\n%s\nand is now\n%s, %v", was, is, err)
	}
}

// debianImage makes what Debian's own AMI is: a system without anything of ours.
func debianImage(t *testing.T, out string) {
	t.Helper()
	shell(t, `mmdebstrap --mode=root --variant=minbase --aptopt='Acquire::Languages "none"' --include="$2" \
			--customize-hook='rm -f "$1"/etc/ssh/ssh_host_*; : >"$1/etc/machine-id"' bookworm "$1.root"
		printf 'system_info: {default_user: {name: admin}}\n' >"$1.root/etc/cloud/cloud.cfg.d/01_debian_cloud.cfg"
		systemctl --root="$1.root" enable systemd-networkd.service systemd-resolved.service
		../../packer/bootable.sh "$1.root" "$1"`, out,
		"linux-image-cloud-amd64,initramfs-tools,grub-efi-amd64-bin,systemd-sysv,systemd-resolved,dbus,netplan.io,isc-dhcp-client,"+
			"ca-certificates,cloud-init,cloud-guest-utils,openssh-server,sudo,locales")
}

// packerBuild runs the real build of the AMI, with m as the instance that EC2 starts.
func packerBuild(t *testing.T, m *instance, packages string) {
	t.Helper()
	dir := t.TempDir()
	images, err := json.Marshal([]map[string]any{{
		"ami_id": "ami-0debian", "name": "debian-12-amd64-20260101-1", "owner_id": "136693071363", "architecture": "x86_64",
		"virtualization_type": "hvm", "root_device_name": "/dev/xvda", "root_device_type": "ebs", "public": true,
	}})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "images.json"), images, 0o600))
	t.Setenv("MOTO_AMIS_PATH", filepath.Join(dir, "images.json"))
	endpoint := moto.Start(t)

	must(t, os.CopyFS(filepath.Join(dir, "packer"), os.DirFS("../../packer")))
	template := filepath.Join(dir, "packer/machine.pkr.hcl")
	text, err := os.ReadFile(template)
	must(t, err)
	host, port, _ := net.SplitHostPort(m.ssh)
	const source = `source "amazon-ebs" "amd64" {` + "\n"
	must(t, os.WriteFile(template, []byte(strings.Replace(string(text), source, source+`
		custom_endpoint_ec2  = "`+endpoint+`"
		ssh_host             = "`+host+`"
		ssh_port             = `+port+`
		ssh_keypair_name     = "test"
		ssh_private_key_file = "`+m.key+`"
		ssh_timeout          = "30m" # without KVM
	`, 1)), 0o600))
	// AWS's own agent is not to be had here: a package of its name shows that the machine fetches and installs it.
	site := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer site.Close()
	shell(t, `mkdir -p "$1/agent/DEBIAN" "$1/agent/lib/systemd/system" "$1/debian_amd64"
		printf '[Service]\nExecStart=/bin/sleep infinity\n' >"$1/agent/lib/systemd/system/amazon-ssm-agent.service"
		printf 'Package: amazon-ssm-agent\nVersion: 1\nArchitecture: amd64\nMaintainer: test\nDescription: test\n' >"$1/agent/DEBIAN/control"
		dpkg-deb --build "$1/agent" "$1/debian_amd64/amazon-ssm-agent.deb"`, dir)
	_, port, _ = net.SplitHostPort(site.Listener.Addr().String())
	cmd := exec.CommandContext(t.Context(), "packer", "build", "-color=false", "-only=amazon-ebs.amd64",
		"-var", "packages="+packages, "-var", "session_manager=http://172.16.0.2:"+port, "packer/")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CHECKPOINT_DISABLE=1", "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true")
	began := time.Now()
	out, err := cmd.CombinedOutput()
	if err != nil || !regexp.MustCompile(`eu-west-1: ami-\w+`).Match(out) {
		t.Fatalf("packer build: %v:\n%s", err, out)
	}
	t.Logf("packer build took %s:\n%s", time.Since(began).Round(time.Second), out)
}

// isClean looks for what must not be on every machine of an image.
func isClean(t *testing.T, image string) {
	t.Helper()
	found := shell(t, `qemu-img convert -O raw "$1" "$1.raw"
		unshare --mount sh -euc 'mount -o ro,noload,loop,offset=$((65 * 1024 * 1024)) "$1" /mnt
			cd /mnt
			test -x opt/stackato/bin/stackato-agent
			find . -type f -size +0 \( -path "./etc/ssh/ssh_host_*" -o -path ./etc/docker/key.json -o -name authorized_keys -o -name ".*_history" \
				-o -path "./var/log/*" -o -path "./tmp/*" -o -path "./var/tmp/*" -o -path "./var/cache/apt/archives/*" -o -path "./var/lib/cloud/*" \
				-o -path "./var/lib/stackato/*" -o -path ./var/lib/systemd/random-seed -o -path ./var/lib/dbus/machine-id \)
			cat etc/machine-id
			grep "^[^:]*:[^!*:]" etc/shadow || true' sh "$1.raw"
		rm "$1.raw"`, image)
	if found != "" {
		t.Errorf("the image is not clean:\n%s", found)
	}
}
