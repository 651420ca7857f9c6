#!/bin/sh
# operator.sh DATADIR SHARED HOST NODES   resets the quorum, as Galera's manual requires of an operator
#
# Galera restores a lost primary component once all of its members are back. A member that was shut
# down in order returns under a new identity, because it has deleted gvwstate.dat, so the others
# would wait forever. With all nodes in one view, a reset cannot split the cluster.
set -u
data=$1 shared=$2 host=$3 nodes=$4

# The seconds for which Galera gets to recover by itself.
patience=5

sql() {
  mariadb --defaults-file=my.cnf --skip-column-names --execute="$1" 2>/dev/null
}

status() {
  sql "SHOW STATUS LIKE '$1'" | cut -f 2
}

publish_identity() {
  if [ -s "$data/gvwstate.dat" ]; then
    rm -f "$shared/new-identity.$host"
  else
    touch "$shared/new-identity.$host"
  fi
}

waits_for_lost_identity() {
  ls "$shared"/new-identity.* >/dev/null 2>&1 &&
    [ "$(status wsrep_cluster_status)" = non-Primary ] &&
    [ "$(status wsrep_cluster_size)" = "$nodes" ]
}

waited=0
while true; do
  sleep 1
  publish_identity
  if waits_for_lost_identity; then
    waited=$((waited + 1))
  else
    waited=0
  fi

  if [ "$waited" -ge "$patience" ]; then
    echo "operator: resetting the quorum"
    sql "SET GLOBAL wsrep_provider_options = 'pc.bootstrap=YES'"
    waited=0
  fi
done
