# shellcheck shell=bash
# Shared by `install` and ../libraries/install: installs versions of systems, each in a directory
# under results/systems, or under $ORDEAL_SYSTEMS.
systems=$(realpath -m "${ORDEAL_SYSTEMS:-$(dirname "${BASH_SOURCE[0]}")/../systems}")

die() {
    echo "install: $*" >&2
    exit 64
}

grep -qx VERSION_CODENAME=bookworm /etc/os-release || die "this is not Debian 12; use a container"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# version NAME COMMAND…: unless NAME is installed, runs COMMAND with its directory in $directory.
version() {
    local directory=$systems/$1
    [[ ! -e $directory/installed ]] || return 0
    echo "== $1"
    rm -rf "$directory"
    "${@:2}"
    touch "$directory/installed"
}

pypi() {
    /usr/bin/python3 -m venv --system-site-packages "$directory"
    "$directory/bin/pip" install --quiet "$@"
}

# debian SUITE PACKAGE…: unpacks packages of a later release, from this machine's mirror.
debian() {
    local state=$scratch/$1 mirror package
    # shellcheck disable=SC2016 # apt expands this variable.
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Codename: bookworm' 'Origin: Debian' | sed -n 1p)
    local options=(
        -qq -o "Dir::Etc::SourceList=$state/sources.list" -o Dir::Etc::SourceParts=-
        -o "Dir::State::Lists=$state/lists" -o "Dir::Cache=$state" -o APT::Sandbox::User=root
    )
    if [[ ! -d $state ]]; then
        mkdir -p "$state/lists/partial"
        echo "deb $mirror $1 main" >"$state/sources.list"
        apt-get "${options[@]}" update
    fi
    mkdir -p "$directory"
    for package in "${@:2}"; do
        (cd "$state" && apt-get "${options[@]}" download "$package")
        dpkg-deb --extract "$state/$package"_*.deb "$directory"
    done
    if [[ -d $directory/usr/sbin ]]; then
        ln -s usr/sbin "$directory/bin"
    else
        ln -s usr/bin "$directory/bin"
    fi
}
