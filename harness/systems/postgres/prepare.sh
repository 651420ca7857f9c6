#!/bin/sh
# prepare.sh ID FOLDER NODES PORT: makes the database of a node.
#
# Node 1 is the primary, and makes an empty one. The others copy it as soon as that node answers.
set -eu
id=$1 folder=$2 nodes=$3 port=$4
first=${nodes%%,*}
count=$(echo "$nodes" | tr , '\n' | wc -l)

run() {
  sh "$(dirname "$0")/run.sh" "$@"
}

if [ "$id" = 1 ]; then
  run initdb -D "$folder" --username=postgres --auth=trust --locale=C --encoding=UTF8 \
    --wal-segsize=1
  cat >> "$folder/pg_hba.conf" <<END
host all         all all trust
host replication all all trust
END
  # Keep 1 GB of the log for standbys that fall behind. Version 13 replaced the setting.
  if [ "$(cat "$folder/PG_VERSION")" -ge 13 ]; then
    echo "wal_keep_size = 1GB" >> "$folder/postgresql.conf"
  else
    echo "wal_keep_segments = 1024" >> "$folder/postgresql.conf"
  fi
  # With the primary, so many standbys are a majority.
  if [ "$count" -gt 1 ]; then
    standbys=$(seq -s, -f n%g 2 "$count")
    echo "synchronous_standby_names = 'ANY $((count / 2)) ($standbys)'" >> "$folder/postgresql.conf"
  fi
  sync "$folder/pg_hba.conf" "$folder/postgresql.conf"
else
  # The standby inherits these settings. wal_receiver_timeout does not cover connection setup, so
  # without them it waits for hours if the primary loses power at that moment.
  timeouts="keepalives_idle=1 keepalives_interval=1 keepalives_count=3"
  timeouts="$timeouts tcp_user_timeout=4000 connect_timeout=4"
  tries=0
  until run pg_basebackup -D "$folder" -h "$first" -p "$port" -U postgres -d "$timeouts" \
    --write-recovery-conf --checkpoint=fast --wal-method=fetch; do
    tries=$((tries + 1))
    if [ "$tries" = 100 ]; then
      echo "prepare.sh: cannot take a base backup from the primary at $first" >&2
      exit 1
    fi
    sleep 0.5
  done
fi
sync "$(dirname "$folder")"
