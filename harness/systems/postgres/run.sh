#!/bin/sh
# run.sh PROGRAM ARGUMENTS…: runs a program of PostgreSQL, also as root.
#
# PostgreSQL refuses to be root's. In a user namespace of its own it takes itself for the user
# postgres, and root's files for that user's. So no folder needs another owner, and it works where
# root is a plain user in a namespace, too, who cannot become anybody else.
set -eu
# A server in PATH is preferred. Debian keeps its own out of PATH.
if ! command -v postgres > /dev/null; then
  for bin in $(ls -d /usr/lib/postgresql/*/bin 2>/dev/null | sort -V); do
    PATH=$bin:$PATH # the newest comes first
  done
fi
if ! command -v "$1" > /dev/null; then
  echo "run.sh: $1 not found; apt install postgresql" >&2
  exit 127
fi
# Debian's service also removes a stale lock file. The server would reject an empty one.
if [ "$1 ${2:-}" = "postgres -D" ]; then
  rm -f "$3/postmaster.pid"
fi
if [ "$(id -u)" = 0 ]; then
  if ! unshare --user true 2> /dev/null; then
    echo "run.sh: PostgreSQL refuses root; without namespaces, start ordeal as another user" >&2
    exit 1
  fi
  exec unshare --map-user=postgres --map-group=postgres -- "$@"
fi
exec "$@"
