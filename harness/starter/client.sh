#!/bin/bash
# ordeal client for one node: reads JSON requests on stdin and writes JSON responses on stdout.
#
# ok: the operation took effect, with this result.
# fail: it definitely did not take effect, for example because no connection was established.
# info: the outcome is unknown, for example because the connection broke after the request was sent.
# Never retry a request.
node=$1
set -o pipefail

# What the node says is handed on, also where it is no number: nobody wrote such a thing.
value_of() {
    if [[ $1 =~ ^([+-]?)([0-9]{1,18})$ ]]; then
        echo $((${BASH_REMATCH[1]}10#${BASH_REMATCH[2]}))
    else
        local text=${1//\\/"\\\\"}
        text=${text//\"/"\\\""}
        echo "\"${text//[[:cntrl:]]/?}\""
    fi
}

echo ready
while read -r line; do
    [[ $line =~ \"f\":\"([a-z-]+)\" ]] && f=${BASH_REMATCH[1]}
    [[ $line =~ \"id\":([0-9]+) ]] && id=${BASH_REMATCH[1]}
    [[ $line =~ \"key\":([0-9]+) ]] && key=${BASH_REMATCH[1]}
    # A value is a number or a string without escapes. A `cas` has a list of two.
    one='"?([^],"}]*)"?'
    [[ $line =~ \"value\":\[?$one(,$one\])? ]] && value=${BASH_REMATCH[1]} new=${BASH_REMATCH[3]}
    [[ $line =~ \"timeout_ms\":([0-9]+) ]] && within=${BASH_REMATCH[1]}
    with=()
    case $f in
        write) with=(-X PUT -d "$value") ;;
        cas)
            old=$value
            [[ $old == null ]] && old=
            # curl sends a header without a value where a semicolon ends it.
            header="If-Match: $old"
            [[ -z $old ]] && header="If-Match;"
            with=(-X PUT -H "$header" -d "$new")
            ;;
    esac
    said=$(curl -s -m "$((within / 1000)).$(printf %03d $((within % 1000)))" -w '\n%{http_code}' \
        "${with[@]}" "http://$node/$key" | tr '\0' '?')
    code=$?
    status=${said##*$'\n'} body=${said%$'\n'*}
    case $code/$f/$status in
        7/*) answer='"fail":"not connected"' ;;
        0/*/503) answer='"fail":"the node could not reach n1"' ;;
        0/read/200) answer="\"ok\":$(value_of "$body")" ;;
        0/read/404) answer='"ok":null' ;;
        0/cas/200) answer='"ok":true' ;;
        0/cas/412) answer='"ok":false' ;;
        0/write/200) answer='"ok":null' ;;
        *) answer="\"info\":\"curl exited with $code, status $status\"" ;;
    esac
    echo "{\"id\":$id,$answer}"
done
