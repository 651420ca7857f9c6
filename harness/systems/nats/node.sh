#!/bin/sh
# Starts one server. JetStream cannot form a cluster of one, so a single server runs standalone.
#
#   node.sh COUNT CLUSTER_NAME CLUSTER_URL ROUTES FLAG…
set -eu
count=$1 name=$2 url=$3 routes=$4
shift 4
if [ "$count" -gt 1 ]; then
    set -- "$@" --cluster_name="$name" --cluster="$url" --routes="$routes"
fi
exec nats-server "$@"
