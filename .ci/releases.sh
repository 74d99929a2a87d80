# shellcheck shell=bash disable=SC2154
# Builds earlier releases from their commits. Source it after common.sh.

# Each release has a folder here, which keeps its builds for later runs.
releases=$(dirname "$built")/released

# unpack RELEASE: puts its sources into the folder `source`.
unpack() {
    rm -rf "$releases/$1/source"
    mkdir -p "$releases/$1/source"
    # With their old times, Cargo would take the files for those of the release that it has built last.
    git archive "$1" | tar -x --touch -C "$releases/$1/source"
}

# build_released_daemon RELEASE: builds the file `sync-daemon`, unless an earlier run has.
build_released_daemon() {
    [ ! -e "$releases/$1/sync-daemon" ] || return 0
    unpack "$1"
    CARGO_PROFILE_DEV_DEBUG=false cargo build -q --locked -p sync-daemon \
        --manifest-path "$releases/$1/source/Cargo.toml" --target-dir "$releases/target"
    cp "$releases/target/debug/sync-daemon" "$releases/$1/sync-daemon"
}

# build_released_package RELEASE: builds the npm package in the folder `js`, unless an earlier run has.
build_released_package() {
    [ ! -e "$releases/$1/js" ] || return 0
    need_targets wasm32-unknown-unknown
    unpack "$1"
    (
        cd "$releases/$1/source/js"
        last 1 npm ci --no-audit --no-fund
        CARGO_TARGET_DIR=$releases/target last 1 npm run build
    )
    mv "$releases/$1/source/js" "$releases/$1/js"
}
