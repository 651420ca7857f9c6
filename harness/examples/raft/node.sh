#!/bin/sh
# Starts one node. A spare, which is not an initial voter, waits until it is added.
#
#   node.sh ID VOTER,VOTER,… 'PEER_FLAG PEER_FLAG …' FLAG…
set -eu
id=$1 voters=$2 peers=$3
shift 3
case ",$voters," in
*",$id,"*) membership=--initial-voters=$voters ;;
*) membership=--join ;;
esac
# shellcheck disable=SC2086 # $peers is a list of flags.
exec ordeal node --id="$id" "$membership" $peers "$@"
