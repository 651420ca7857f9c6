#!/bin/bash
# private-host.sh ssh|docker|dockerd: starts a three-node etcd cluster at 192.0.2.1 to 192.0.2.3, on
# hosts with sshd or in containers, or only Docker. Its files go to the working directory. Needs root.
#
# Everything runs in new namespaces with their own /run, /etc, /var/lib and control groups, and has
# no route to anywhere else. The script prints the id of a process in those namespaces and then
# `ready`. It removes everything at the end of its input.
set -euo pipefail
PATH=/usr/sbin:/usr/bin:/sbin:/bin

# Prints the command line of etcd for the node with the number $1.
etcd_command() {
    local url=http://192.0.2
    echo "$(command -v etcd) --name=n$1 --data-dir=/run/data$1 --pre-vote" \
        "--listen-peer-urls=$url.$1:2380 --initial-advertise-peer-urls=$url.$1:2380" \
        "--listen-client-urls=$url.$1:2379 --advertise-client-urls=$url.$1:2379" \
        "--initial-cluster=n1=$url.1:2380,n2=$url.2:2380,n3=$url.3:2380"
}

start_ssh() {
    local n
    ssh-keygen -q -t ed25519 -N '' -f key
    ssh-keygen -q -t ed25519 -N '' -f host-key
    echo "192.0.2.* $(cat host-key.pub)" >known-hosts
    printf '%s\n' "IdentityFile $PWD/key" "UserKnownHostsFile $PWD/known-hosts" \
        'GlobalKnownHostsFile none' 'IdentitiesOnly yes' 'IdentityAgent none' \
        'KexAlgorithms curve25519-sha256' >ssh-config
    mkdir /run/sshd
    printf '%s\n' "root:x:0:0::$PWD:/bin/sh" 'sshd:*:990:65534::/run/sshd:/bin/false' >/etc/passwd
    echo 'root:*:::::::' >/etc/shadow
    ip link add bridge0 type bridge
    ip address add 192.0.2.254/24 dev bridge0
    ip link set bridge0 up
    for n in 1 2 3; do
        ip netns add "host$n"
        ip link add "veth$n" type veth peer name eth0 netns "host$n"
        ip link set "veth$n" master bridge0 up
        ip -n "host$n" address add "192.0.2.$n/24" dev eth0
        ip -n "host$n" link set eth0 up
        ip -n "host$n" link set lo up
        echo "$(etcd_command "$n") >>$PWD/etcd$n.log 2>&1 & echo \$! >/run/etcd$n.pid" >"/run/start$n"
        ip netns exec "host$n" sh "/run/start$n"
        ip netns exec "host$n" /usr/sbin/sshd -f /dev/null -h "$PWD/host-key" -E "$PWD/sshd.log" \
            -o PidFile=none -o StrictModes=no -o "AuthorizedKeysFile=$PWD/key.pub" \
            -o PasswordAuthentication=no -o UsePAM=no
    done
}

docker=(docker --config "$PWD/docker" --host "unix://$PWD/docker.sock")

start_dockerd() {
    echo '{}' >daemon.json
    dockerd --config-file daemon.json --host "unix://$PWD/docker.sock" --data-root /var/lib/docker \
        --storage-driver vfs --bridge none --iptables=false --ip-masq=false >dockerd.log 2>&1 &
    until "${docker[@]}" version >/dev/null 2>&1; do
        kill -0 $! || { cat dockerd.log && return 1; }
        sleep 0.2
    done
}

start_docker() {
    local n etcd files
    start_dockerd
    etcd=$(command -v etcd)
    mapfile -t files < <(ldd "$etcd" | grep -o '/[^ ]*')
    tar --create --dereference "$etcd" "${files[@]}" | "${docker[@]}" import - etcd
    "${docker[@]}" network create --subnet 192.0.2.0/24 --gateway 192.0.2.254 etcd
    for n in 1 2 3; do
        # shellcheck disable=SC2046
        "${docker[@]}" run --detach --name "etcd$n" --network etcd --ip "192.0.2.$n" etcd \
            $(etcd_command "$n")
    done
}

if ((BASHPID != 1)); then
    group=$(findmnt -nt cgroup2 -o TARGET | head -1)$(sed -n 's/^0:://p' /proc/self/cgroup)/ordeal-$$
    mkdir "$group"
    trap 'find "$group" -depth -type d -exec rmdir {} +' EXIT
    (
        echo "$BASHPID" >"$group/cgroup.procs"
        echo "$BASHPID"
        exec unshare --net --mount --uts --ipc --cgroup --pid --fork --mount-proc --kill-child \
            bash "$0" "$1"
    )
    exit
fi

mount -t tmpfs tmpfs /run
mkdir /run/etc /run/etc-work lib
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work /etc
mount --bind lib /var/lib
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
ip link set lo up
"start_$1" >&2 </dev/null
echo ready
cat >/dev/null
