# shellcheck shell=bash
# The settings and functions that the scripts in this folder share.
set -euo pipefail
cd "$(dirname "$0")/.."
export CARGO_TERM_COLOR=never
export CARGO_INCREMENTAL=0 # nothing is built twice here

# Programs are run from here, because `cargo run` would rebuild the library with the features of a single package.
built=$(realpath -m "${CARGO_TARGET_DIR:-target}")/debug

# Begins a step, and prints how long the previous one took.
step() {
    [ -z "${began:-}" ] || echo "-- took $((SECONDS - began)) s"
    began=$SECONDS
    printf '\n== %s\n' "$*"
}

fail() {
    echo "error: $*" >&2
    exit 1
}

# need COMMAND [PACKAGE]: installs a missing command from Debian's packages, or fails the run.
need() {
    local package=${2:-$1}
    command -v "$1" >/dev/null && return
    [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null || fail "$1 is missing: install the package $package"
    if [ -z "${updated:-}" ]; then
        apt-get update -qq
        updated=yes
    fi
    DEBIAN_FRONTEND=noninteractive last 1 apt-get install -y -q --no-install-recommends "$package"
    command -v "$1" >/dev/null || fail "$1 is not on PATH after installing $package"
}

# need_targets TARGET...: installs the standard library for each target.
need_targets() {
    for target in "$@"; do
        rustup target list --installed | grep -qx "$target" || rustup target add "$target"
    done
}

# last LINES COMMAND...: prints the last lines of the output. If the command fails, prints all of it and fails the run.
last() {
    local lines=$1 log
    log=$(mktemp)
    shift
    "$@" >"$log" 2>&1 || { cat "$log"; exit 1; }
    tail -n "$lines" "$log"
    rm "$log"
}

kit() {
    "$built/crdt-fuzz" "$@" --quiet # a failure prints its replay
}
