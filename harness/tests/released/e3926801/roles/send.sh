#!/bin/bash
# send.sh HOST OPERATION: succeeds if the server answers the operation with true.
exec 3<>"/dev/tcp/$1/8080" || exit 1
echo "{\"f\": \"$2\"}" >&3
[[ $(head -n 1 <&3) == '{"ok": true}' ]]
