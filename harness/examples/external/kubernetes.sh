#!/bin/sh
# The fault commands of kubernetes.toml: kubernetes.sh POD FAULT ACTION [SOURCES [EXPIRY]]
set -eu
pod=$1 fault=$2 action=$3 sources=${4-} expiry=${5-}

inside() {
    kubectl --context "$CONTEXT" --namespace "$NAMESPACE" exec "$pod" --container faults -- "$@"
}

case $action in
kill)
    # The pod survives, and so do its address and its partitions.
    pid=$(inside pgrep -x etcd)
    echo "$pid" >"$fault.pid"
    inside sh -c "kill -KILL $pid"
    ;;
is-killed)
    pid=$(cat "$fault.pid")
    inside sh -c "test ! -e /proc/$pid && echo $pid"
    ;;
await-restart)
    inside sh -c 'until pgrep -x etcd; do sleep 1; done'
    ;;
drop)
    # The kernel removes the set's elements after the timeout, which ends the partition.
    rules="add table inet $fault
        add set inet $fault sources { type ipv4_addr; timeout ${expiry}s; }
        add element inet $fault sources { $sources }
        add chain inet $fault drops { type filter hook prerouting priority -400; }"
    for source in $(echo "$sources" | tr , ' '); do
        rules="$rules; add rule inet $fault drops ip saddr $source ip saddr @sources counter drop"
    done
    inside nft "$rules"
    ;;
count)
    rules=$(inside nft list chain inet "$fault" drops)
    echo "$rules" | sed -n 's/.* packets \([0-9]*\) .*/\1/p' | xargs
    ;;
renew)
    inside nft "flush set inet $fault sources; add element inet $fault sources { $sources }"
    ;;
accept)
    # Adding the table first makes this succeed if it does not exist.
    inside nft "add table inet $fault; delete table inet $fault"
    ;;
esac
