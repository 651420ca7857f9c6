#!/bin/sh
# Performs one step of a fault on one node of an external cluster.
#
#   ordeal-faults.sh CLASS ACTION NAME EXPIRY IP SOURCES process PID_COMMAND START_COMMAND SSH
#   ordeal-faults.sh CLASS ACTION NAME EXPIRY IP SOURCES container CONTAINER ENGINE_COMMAND
#
# SSH is the value of SSH_CONNECTION.
#
# Each fault has a lease: a directory with a deadline, which `renew` moves. A watchdog process heals
# the fault at the deadline. The kernel ends a partition then, even without the watchdog.
#
# Exit codes: 1 means "not yet", 75 that the node is down and nothing was changed, and 2 an error.

fail() {
    echo "$*" >&2
    exit 2
}

# Prints the time since boot in hundredths of a second.
now() {
    read -r up _ </proc/uptime
    echo "${up%.*}${up#*.}"
}

extend_lease() {
    echo $(($(now) + expiry * 100)) >"$lease/next" && mv "$lease/next" "$lease/deadline"
}

watch_lease() {
    attempts=0
    while [ "$attempts" -lt 10 ] && read -r deadline <"$lease/deadline"; do
        if [ "$(now)" -ge "$deadline" ]; then
            attempts=$((attempts + 1))
            (heal)
        fi
        sleep 1
    done
}

begin_lease() {
    { mkdir -m 700 "$lease" && extend_lease; } || fail "cannot create $lease"
    (
        trap '' HUP
        watch_lease
    ) >/dev/null 2>&1 &
}

engine() {
    eval "$engine_command"' "$@"'
}

inspect() {
    engine container inspect --format "$1" "$container"
}

# has_thread PID STATES: succeeds if a thread of the process is in none of the states.
has_thread() {
    grep -qs "^State:[[:space:]]*[^$2[:space:]]" /proc/"$1"/task/*/status
}

# Sets `pid` to the node's main process, or to nothing if the node is down.
find_pid() {
    if [ "$kind" = container ]; then
        pid=$(inspect '{{.State.Pid}}') || exit 2
        [ "$pid" != 0 ] || pid=
        return
    fi
    pid=$(sh -c "$pid_command" 2>/dev/null)
    case $pid in
    1 | *[!0-9]*) fail "\`$pid_command\` must print one process id above 1, but printed:" "$(echo "$pid" | xargs)" ;;
    esac
    [ -n "$pid" ] && has_thread "$pid" ZX || pid=
    # `pgrep -f` also finds this script, whose arguments include the command.
    if [ -n "$pid" ] && grep -qsF -e "$pid_command" "/proc/$pid/cmdline"; then
        pid='' hint="; \`$pid_command\` finds its own command line, so anchor its pattern with ^"
    fi
}

require_running() {
    find_pid
    [ -z "$pid" ] || return 0
    echo "the node is not running${hint-}" >&2
    exit 75
}

# Stops a process before it lists the children, so that none is missed. Records each one first.
stop_tree() {
    echo "$1" >>"$lease/pids"
    kill -STOP "$1" || return
    grep -ls "^PPid:[[:space:]]*$1\$" /proc/[0-9]*/status | cut -d/ -f3 | while read -r child; do
        stop_tree "$child"
    done
    return 0
}

# Sends a signal to the recorded processes, some of which may have exited.
signal_tree() {
    [ -f "$lease/pids" ] || return 0
    while read -r one; do kill "-$1" "$one" 2>/dev/null; done <"$lease/pids"
    return 0
}

has_listed_address() {
    inspect '{{range .NetworkSettings.Networks}}{{println .IPAddress}}{{end}}' | grep -qFx "$ip"
}

kill_inject() {
    require_running
    begin_lease
    if [ "$kind" = container ]; then
        echo "$pid" >"$lease/pids"
        ! has_listed_address || : >"$lease/has-address"
        engine kill "$container" || exit 2
    else
        stop_tree "$pid" || exit 2
        signal_tree KILL
    fi
}

kill_confirm() {
    read -r killed <"$lease/pids" || exit 2
    if [ "$kind" = container ]; then
        find_pid
        [ "$pid" != "$killed" ] || exit 1
    else
        while read -r one; do ! has_thread "$one" ZX || exit 1; done <"$lease/pids"
    fi
    echo "$killed"
}

kill_heal() {
    # The injection may have ended between its two signals.
    [ "$kind" = container ] || signal_tree CONT
    find_pid
    if [ -z "$pid" ] && [ "$kind" = container ]; then
        engine start "$container" || exit 2
    elif [ -z "$pid" ]; then
        # A server that inherited the connection's output would keep it open.
        output=$(mktemp) || exit 2
        setsid sh -c "$start_command" >>"$output" 2>&1
        status=$? last=$(tail -n 1 "$output")
        rm "$output"
        [ "$status" = 0 ] || fail "\`$start_command\` exited with $status: $last"
    fi
    polls=0
    while find_pid && [ -z "$pid" ]; do
        [ $((polls += 1)) -le 100 ] || fail "the node has no process 10 s after its start${hint-}"
        sleep 0.1
    done
    if [ -e "$lease/has-address" ] && ! has_listed_address; then
        fail "$container no longer has the address $ip; give it a static address"
    fi
    echo "$pid"
}

pause_inject() {
    require_running
    begin_lease
    if [ "$kind" = container ]; then engine pause "$container"; else stop_tree "$pid"; fi || exit 2
}

pause_confirm() {
    if [ "$kind" = container ]; then
        state=$(inspect '{{.State.Paused}} {{.State.Pid}}') || exit 2
        [ "${state% *}" = true ] || exit 1
        echo "${state#* }"
        return
    fi
    read -r pid <"$lease/pids" && has_thread "$pid" ZX || exit 2
    threads=0 processes=0
    while read -r one; do
        ! has_thread "$one" TtZX || exit 1
        set -- /proc/"$one"/task/*
        threads=$((threads + $#)) processes=$((processes + 1))
    done <"$lease/pids"
    echo "$pid $threads $processes"
}

pause_heal() {
    if [ "$kind" = container ]; then
        is_paused=$(inspect '{{.State.Paused}}') || exit 2
        [ "$is_paused" = false ] || engine unpause "$container" >/dev/null || exit 2
    else
        signal_tree CONT
    fi
}

# Sets `network` to a process in the node's network namespace. Fails if a container is down.
find_network() {
    network=self
    [ "$kind" = container ] || return 0
    state=$(inspect '{{.Id}} {{.State.Pid}}') || exit 2
    network=${state#* }
    [ "$network" != 0 ] || return 1
    # The process id of another machine's engine must never select a namespace here.
    if ! grep -qs "${state% *}" "/proc/$network/cgroup" "/proc/$network/mountinfo"; then
        [ "$(inspect '{{.State.Pid}}')" = "$network" ] || return 1
        fail "partitions need an engine on this machine, but $container is not process $network here"
    fi
    own=$(readlink "/proc/$network/ns/net") || fail "partitions need root; set \`sudo = true\`"
    [ "$own" != "$(readlink /proc/self/ns/net)" ] || fail "$container uses the host's network"
}

filter() {
    if [ "$network" = self ]; then nft "$@"; else nsenter -t "$network" -n nft "$@"; fi
}

has_table() {
    tables=$(filter list tables inet) || exit 2
    echo "$tables" | grep -qFx "table inet $name"
}

partition_rules() {
    echo "add table inet $name"
    echo "add set inet $name sources { type ipv4_addr; timeout ${expiry}s; }"
    echo "add chain inet $name drops { type filter hook prerouting priority -400; }"
    # The controller may connect through another node.
    [ -z "$ssh_port" ] || echo "add rule inet $name drops tcp dport $ssh_port accept"
    [ -z "$ssh_port" ] || echo "add rule inet $name drops tcp sport $ssh_port accept"
    for source in $(echo "$sources" | tr , ' '); do
        echo "add rule inet $name drops ip saddr $source ip saddr @sources counter drop"
    done
}

# Installs the rules if they are missing, because a restarted container has a new network namespace.
drop_sources() {
    find_network || return 0
    rules=
    has_table || rules=$(partition_rules)
    printf '%s\n' "$rules" "flush set inet $name sources" \
        "add element inet $name sources { $sources }" | filter -f - || exit 2
}

# The first attempt fails if another fault kills the container at that moment.
partition_renew() {
    (drop_sources) || { sleep 0.5 && drop_sources; }
}

partition_inject() {
    begin_lease
    partition_renew
}

partition_confirm() {
    { find_network && has_table; } || exit 1
    filter list chain inet "$name" drops | sed -n 's/.* packets \([0-9]*\) .*/\1/p' | xargs
}

partition_heal() {
    if find_network && has_table; then filter delete table inet "$name" || exit 2; fi
}

# Fails unless the node has its listed address, which shows that its host is the right one. A
# loopback address, or a container without one, shows nothing.
check_address() {
    case $kind:$ip in
    *:127.*) [ "$class" != partition ] ;;
    container:*) has_listed_address || [ "$(inspect '{{.HostConfig.NetworkMode}}')" = host ] ;;
    *) grep -q -- "-- $ip\$" /proc/self/net/fib_trie ;;
    esac || fail "$ip is not an address of this node; correct its \`host\`, or set its \`peer_ip\`"
}

check() {
    if [ "$class" = partition ]; then
        find_network || fail "$container is not running"
        filter list tables >/dev/null || fail "partitions need nft and root; see \`sudo\`"
        check_address
        return
    fi
    require_running
    check_address
    if [ "$kind" = process ]; then
        kill -0 "$pid" || fail "cannot signal process $pid; set \`sudo = true\`"
    elif [ "$class" = kill ] && [ "$(inspect '{{.HostConfig.AutoRemove}}')" = true ]; then
        fail "a kill would delete $container; create it without --rm"
    fi
}

heal() {
    "${class}_heal" && rm -rf "${lease%/*}/${name:?}"
}

renew() {
    [ -f "$lease/deadline" ] || fail "the fault has expired"
    extend_lease || exit 2
    [ "$class" != partition ] || partition_renew
}

main() {
    class=$1 action=$2 name=$3 expiry=$4 ip=$5 sources=$6 kind=$7 ssh_port=${10##* }
    pid_command=$8 start_command=$9 container=$8 engine_command=$9
    PATH=$PATH:/usr/sbin:/sbin
    if [ -w /run ]; then lease=/run/$name; else lease=/tmp/$name; fi
    cd / || exit 2
    case $action in
    check | renew | heal) "$action" ;;
    *) "${class}_$action" ;;
    esac
}

# The shell may be reading this script from its input, or that may hold the lock for which
# `ordeal heal` waits. Unlike a redirection of `main`, `exec` leaves the watchdog no copy of it.
(
    exec </dev/null
    main "$@"
)
