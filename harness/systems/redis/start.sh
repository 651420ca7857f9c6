#!/bin/sh
# start.sh DATA COMMAND…   repairs the append-only file if necessary, and starts the server
#
# A failed fsync and a later power loss leave zeros in that file. Redis then refuses to start, and
# instructs the operator to cut the file off there. The client stores no zero bytes.
set -eu
files=$1/appendonlydir
shift

zeros=$(cat "$files"/*.incr.aof 2>/dev/null | tr -cd '\000' | wc -c)
if [ "$zeros" -gt 0 ]; then
  echo y | redis-check-aof --fix "$files/appendonly.aof.manifest"
fi
exec "$@"
