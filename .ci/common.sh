# shellcheck shell=bash
# The settings and functions that the scripts in this folder share.
set -euo pipefail
cd "$(dirname "$0")/.."
export CARGO_TERM_COLOR=never
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0} # nothing is built twice in one run

# Programs are run from here, because `cargo run` would rebuild the library with the features of a single package.
built=$(realpath -m "${CARGO_TARGET_DIR:-target}")/debug

# Sets $cpu to the seconds of processor time that the finished commands of this shell have used.
read_cpu() {
    local file
    file=$(mktemp)
    times >"$file" # in a pipe, it would report on a new shell
    cpu=$(awk -F '[ms ]+' 'NR == 2 { printf "%d", 60 * ($1 + $3) + $2 + $4 }' "$file")
    rm "$file"
}

# Begins a step, and prints how long the previous one took.
step() {
    read_cpu
    [ -z "${began:-}" ] || echo "-- took $((SECONDS - began)) s, and $((cpu - cpu_before)) s of processor time"
    began=$SECONDS cpu_before=$cpu
    printf '\n== %s\n' "$*"
}

fail() {
    echo "error: $*" >&2
    exit 1
}

# install_package PACKAGE: installs one of Debian's packages, or fails the run.
install_package() {
    [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null || fail "a tool is missing: install the package $1"
    if [ -z "${updated:-}" ]; then
        apt-get update -qq
        updated=yes
    fi
    DEBIAN_FRONTEND=noninteractive last 1 apt-get install -y -q --no-install-recommends "$1"
}

# need COMMAND [PACKAGE]: installs a command if it is missing.
need() {
    command -v "$1" >/dev/null || install_package "${2:-$1}"
    command -v "$1" >/dev/null || fail "$1 is not on PATH after installing ${2:-$1}"
}

# Installs PostgreSQL, Redis and PgBouncer, and makes the fleet's tests fail without them. The tests start their own servers.
need_fleet_servers() {
    # Debian keeps PostgreSQL's programs off PATH.
    command -v initdb >/dev/null || compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || install_package postgresql
    need redis-server
    PATH=$PATH:/usr/sbin
    need pgbouncer
    export SYNC_REQUIRE_FLEET=1
}

need_chromium() {
    [ -n "${CHROMIUM:-}" ] || need chromium
}

# Installs the browsers of the npm package's tests, unless their variables name other programs.
need_browsers() {
    need_chromium
    [ -n "${FIREFOX:-}" ] || command -v firefox >/dev/null || need firefox-esr
    [ -n "${WEBKIT_DRIVER:-}" ] || need WebKitWebDriver webkit2gtk-driver
    [ -n "${XVFB:-}" ] || need Xvfb xvfb
}

# Installs the Python tools of .ci/requirements.txt into a virtual environment, and sets $python_tools to their folder.
need_python_tools() {
    local venv
    venv=$(dirname "$built")/python-tools
    python_tools=$venv/bin
    need python3
    cmp -s .ci/requirements.txt "$venv/requirements.txt" && return
    python3 -c 'import ensurepip' 2>/dev/null || install_package python3-venv
    python3 -m venv --clear "$venv"
    last 1 "$python_tools/pip" install -q -r .ci/requirements.txt
    cp .ci/requirements.txt "$venv"
}

# Puts actionlint on PATH. Debian has no package of it, so it comes from conda-forge or is compiled with Go.
need_actionlint() {
    local version=1.7.12 folder
    folder=$(dirname "$built")/actionlint-$version
    PATH=$folder/bin:$PATH
    if command -v actionlint >/dev/null; then
        return
    elif command -v micromamba >/dev/null; then
        last 1 micromamba create -q -y -p "$folder" --override-channels -c conda-forge "actionlint=$version"
    elif command -v go >/dev/null; then
        GOBIN=$folder/bin last 1 go install "github.com/rhysd/actionlint/cmd/actionlint@v$version"
    else
        fail "a tool is missing: install actionlint, or micromamba or Go, with which this script installs it"
    fi
}

need_rust_linters() {
    for c in rustfmt clippy; do
        cargo "${c/rust/}" --version >/dev/null 2>&1 || rustup component add "$c"
    done
}

# Installs what .ci/static needs. .ci/run does that before its tests, so that no toolchain changes while they are running.
need_static_tools() {
    need_rust_linters
    need_targets wasm32-unknown-unknown
    need node nodejs
    need npm
    need jq
    need promtool prometheus
    need_python_tools
    need_actionlint
    # Hocuspocus's SQLite extension has an addon, which is compiled against Node's headers.
    need make
    need g++
    [ -e "$(dirname "$(realpath "$(command -v node)")")/../include/node/node.h" ] || install_package libnode-dev
}

# Installs all that the tests of .ci/run need.
need_test_tools() {
    need_static_tools
    need_chromium
    need strace
    need nft nftables
    need ip iproute2
    need faketime
    need curl
    need ps procps
    need openssl
    need_fleet_servers
    need nginx nginx-light # in /usr/sbin, which the line above adds to PATH
    [ "$(node -p 'parseInt(process.versions.node)')" -ge 26 ] || fail "the client tests need Node 26 or newer, not $(node --version)"
}

# need_targets TARGET...: installs the standard library for each target.
need_targets() {
    for target in "$@"; do
        rustup target list --installed | grep -qx "$target" || rustup target add "$target"
    done
}

# cargo_for TARGET CRATES SUBCOMMAND ARGUMENT...: runs Cargo for a rare target. Some mirrors of rustup lack its standard library,
# whose CRATES are then compiled from their source.
cargo_for() {
    local target=$1 crates=$2 subcommand=$3
    shift 3
    if need_targets "$target" 2>/dev/null; then
        cargo "$subcommand" --target "$target" "$@"
    else
        echo "rustup has no library for $target, so it is compiled"
        rustup component add rust-src
        RUSTC_BOOTSTRAP=1 cargo "$subcommand" --target "$target" -Z build-std="$crates" "$@"
    fi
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

# Builds the programs, examples and tests as `cargo test --workspace` does. Any other command would select other features,
# and so compile everything again.
build_workspace() {
    cargo test -q --workspace --no-run
}

# Builds only the programs and examples, with the same features.
build_programs() {
    cargo build -q --workspace --bins --examples
}

# published_crates [FOLDER]: prints the names of the workspace's published crates, or of those under one folder. Needs jq.
published_crates() {
    cargo metadata --format-version 1 --no-deps | jq -r --arg folder "${1:-}" '
        "\(.workspace_root)/\($folder)" as $prefix
        | .packages[] | select(.publish != [] and (.manifest_path | startswith($prefix))) | .name'
}

# Moves to a new folder, and runs the built daemon or $SYNC_DAEMON there until the script ends. Sets $address and an admin's $token.
start_daemon() {
    daemon=$(realpath "${SYNC_DAEMON:-$built/sync-daemon}")
    export no_proxy=127.0.0.1${no_proxy:+,$no_proxy}
    unset "${!SYNC_@}" # a developer's own peers or webhooks must not reach this daemon
    scratch=$(mktemp -d)
    cd "$scratch"
    token=$("$daemon" access-token --keys keys --admin --write '*' --sub operator)
    "$daemon" run --listen 127.0.0.1:0 --data-dir data --keys keys --cluster-size 1 --pair-listen 127.0.0.1:0 >daemon.log 2>&1 &
    pid=$!
    trap 'kill $pid 2>/dev/null || true; wait $pid || true; rm -rf "$scratch"' EXIT
    until address=$(grep -o -m 1 '127\.0\.0\.1:[1-9][0-9]*' daemon.log); do
        kill -0 $pid 2>/dev/null || fail "the daemon did not start: $(cat daemon.log)"
        sleep 0.1
    done
}

# Each of these files takes a minute or more. `npm test` runs them, but .ci/run leaves them to `.ci/full slow`.
slow_node_tests=(
    js/tests/{example,tiptap-random,vault-browser,vault-first-year,writers-random}.test.mjs
    sync-daemon/tests/clients/{fleet-database,fleet-history}.test.mjs
)

# node_tests SPEED PACKAGE FOLDER: runs the `quick` or the `slow` test files in a folder of a package.
node_tests() {
    local file speed files=()
    for file in "$3"/*.test.mjs; do
        speed=quick
        [[ " ${slow_node_tests[*]} " != *" $file "* ]] || speed=slow
        [ $speed != "$1" ] || files+=("$PWD/$file")
    done
    (cd "$2" && node --test --test-concurrency=2 --test-force-exit --test-reporter=spec "${files[@]}")
}

kit() {
    "$built/crdt-fuzz" "$@" --quiet # a failure prints its replay
}
