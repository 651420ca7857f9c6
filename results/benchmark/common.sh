# shellcheck shell=bash
# Shared by `defaults` and `hunt`: runs a campaign on the newest version of a system that `install`
# provides, in its safe configuration.
export LC_NUMERIC=C
here=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
systems=${ORDEAL_SYSTEMS:-$here/../systems}

# The directories that `install` creates. The other systems are Debian 12's packages.
declare -A versions=(
    [consul]=consul-1.7 [etcd]=etcd-unstable [mongodb]=mongodb-8.3 [mongodb-sharded]=mongodb-8.3
    [nats]=nats-2.15 [rabbitmq]=rabbitmq-4.2 [valkey]=valkey-9.1 [zookeeper]=zookeeper-unstable
)
declare -A options=([nats]='--option sync=always')

# An interrupted campaign that has found a violation exits with its verdict, as if it had finished.
trap 'exit 130' INT
trap 'exit 143' TERM

die() {
    echo "${0##*/}: $*" >&2
    exit 64
}

# require KNOWN SYSTEM…: exits unless each SYSTEM is one of the words of KNOWN, and is installed.
require() {
    local system
    if [[ " ${*:2} " =~ \ (-h|--help)\  ]]; then
        # The comment at the top of the script is its manual.
        sed -n '2,/^[^#]/s/^# \?//p' "$0"
        exit 0
    fi
    [[ ${JOBS:-1} =~ ^[1-9][0-9]{0,2}$ ]] || die "JOBS must be an integer from 1 to 999, got '$JOBS'"
    command -v ordeal >/dev/null || die "ordeal is not in PATH; run cargo install --locked --path harness"
    for system in "${@:2}"; do
        [[ $system =~ ^[a-z-]+$ && " $1 " == *" $system "* ]] ||
            die "unknown system '$system'; expected one of: $1"
        [[ -e $systems/${versions[$system]:-drivers}/installed ]] ||
            die "$system is not installed; run $here/install"
    done
}

# campaign DIRECTORY SYSTEM FLAG…: runs or resumes a campaign, and appends its user and system CPU
# seconds to DIRECTORY/cpu-seconds. Returns ordeal's exit code. $JOBS overrides the adaptive
# number of concurrent runs.
campaign() {
    local flags status=0 TIMEFORMAT='%U %S' path=$systems/drivers/bin
    read -ra flags <<<"${options[$2]:-} ${JOBS:+--jobs $JOBS}"
    [[ ! -v versions[$2] ]] || path+=:$systems/${versions[$2]}/bin
    mkdir -p "$1" || exit 64
    {
        time PATH=$path:$PATH ZOOKEEPER_JARS=$systems/${versions[zookeeper]}/usr/share/java \
            ordeal run --results "$1" --target "${@:2}" "${flags[@]}" 2>&3 || status=$?
    } 3>&2 2>>"$1/cpu-seconds"
    return "$status"
}

# cpu_seconds DIRECTORY: prints the CPU time of the campaigns in DIRECTORY.
cpu_seconds() {
    [[ -e $1/cpu-seconds ]] || { echo 0 && return; }
    awk '{ sum += $1 + $2 } END { print int(sum) }' "$1/cpu-seconds"
}
