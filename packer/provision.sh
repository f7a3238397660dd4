#!/bin/sh
# Turns a Debian 12 machine into the image of one: installs the packages, and leaves nothing behind that belongs to this
# machine alone.
set -eu
export DEBIAN_FRONTEND=noninteractive

cloud-init status --wait >/dev/null || true # it works with apt, too
apt-get update
[ -z "$SESSION_MANAGER" ] ||
	/usr/lib/apt/apt-helper download-file "$SESSION_MANAGER/debian_$(dpkg --print-architecture)/amazon-ssm-agent.deb" /tmp/session-manager.deb
# Docker's userland proxy would halve the throughput between apps and their data services.
mkdir -p /etc/docker
[ -e /etc/docker/daemon.json ] || echo '{"userland-proxy": false}' >/etc/docker/daemon.json
apt-get install --yes --no-install-recommends /tmp/*.deb
cat /usr/share/stackato/*-image | xargs docker image inspect >/dev/null # or the machine would be of no use
rm /usr/share/stackato/*.tar                                            # Docker has them now
systemctl enable stackato-first-boot.service
systemctl stop stackato-agent.service docker.service docker.socket ${SESSION_MANAGER:+amazon-ssm-agent.service}

rm -rf /var/lib/stackato /tmp/*.deb
apt-get clean
rm -rf /var/lib/apt/lists/*
# Passwords, keys, identities, logs; also those that the machine would write when it is shut down.
passwd --lock root >/dev/null
rm -f /etc/ssh/ssh_host_* /root/.ssh/authorized_keys /home/*/.ssh/authorized_keys /root/.bash_history /home/*/.bash_history
rm -rf /etc/docker/key.json /var/lib/docker/engine-id /var/lib/amazon/ssm/*
systemctl stop systemd-random-seed.service
rm -f /var/lib/systemd/random-seed /var/lib/dbus/machine-id
cloud-init clean --logs --seed
: >/etc/machine-id # without the file the machine would not boot
journalctl --relinquish-var
rm -rf /var/log/journal/* /var/log/wtmp
find /var/log -type f -exec truncate --size 0 {} +
sync
