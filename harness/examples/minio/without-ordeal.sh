#!/usr/bin/env bash
# Shows with curl alone that MinIO damages an object if the client abandons a PUT.
#
#   unshare --map-root-user --net ./without-ordeal.sh {abandon|wait} [OBJECTS]
#
# Each object is written once, and then overwritten eight times. It must end with one of those
# values. `wait` is a control, in which curl awaits every response.
set -euo pipefail
mode=${1:?expected abandon or wait} objects=${2:-100}

address=10.0.0.1
scratch=$(mktemp -d)
servers=()
trap '{ kill -KILL "${servers[@]}"; wait; } 2>/dev/null; rm -rf "$scratch"' EXIT
export MINIO_ROOT_USER=user MINIO_ROOT_PASSWORD=password MINIO_CI_CD=1
export MINIO_BROWSER=off MINIO_UPDATE=off

# s3 NODE PATH [CURL_OPTION…]
s3() {
    curl --silent --noproxy '*' --user user:password --aws-sigv4 aws:amz:us-east-1:s3 \
        --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:3}" "http://$address:900$1/test$2"
}

# MinIO may refuse a loopback address for its peers.
ip link set lo up
ip address add "$address" dev lo
drives=()
for node in 1 2 3 4; do
    drives+=("http://$address:900$node$scratch/$node")
done
for node in 1 2 3 4; do
    minio server --address "$address:900$node" --certs-dir "$scratch/certs" "${drives[@]}" \
        >"$scratch/log-$node" 2>&1 &
    servers+=($!)
done
until s3 1 '' --fail --request PUT; do sleep 1; done
for node in 1 2 3 4; do
    until s3 "$node" /ready --fail --request PUT --data ''; do sleep 1; done
done

for ((object = 1; object <= objects; object++)); do
    # The requests are abandoned after a random share of the time that this one takes.
    took=$(s3 1 "/$object" --fail --request PUT --data first --write-out '%{time_total}')
    for node in 1 2 3 4 1 2 3 4; do
        limit=$(awk "BEGIN { printf \"%.3f\", 0.001 + $took * $RANDOM / 32768 }")
        [[ $mode != wait ]] || limit=60
        s3 "$node" "/$object" --request PUT --data "$RANDOM" --max-time "$limit" >/dev/null || true
    done
done

sleep 5
missing=0 disputed=0
for ((object = 1; object <= objects; object++)); do
    values=$(for node in 1 2 3 4; do
        s3 "$node" "/$object" | sed 's/.*<Code>\(.*\)<\/Code>.*/\1/' | tail -n 1
        echo
    done | grep . | sort -u | xargs)
    [[ $values != *NoSuchKey* ]] || missing=$((missing + 1))
    [[ $values != *' '* ]] || disputed=$((disputed + 1))
    [[ $values != *NoSuchKey* && $values != *' '* ]] || echo "object $object: $values"
done
echo "of $objects objects: $missing missing, $disputed differ between nodes"
