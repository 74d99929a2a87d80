# shellcheck shell=bash
# Installs the programs that build and check the site. Needs .ci/common.sh.

target=$(dirname "$built")

# need_version PROGRAM VERSION: puts that version on PATH. It comes from conda-forge, or is compiled if that is not possible.
need_version() {
    local folder=$target/site-tools/$1-$2
    PATH=$folder/bin:$PATH
    [[ $("$1" --version 2>/dev/null) != *"$2" ]] || return 0
    if command -v micromamba >/dev/null && micromamba create -q -y -p "$folder" --override-channels -c conda-forge "$1=$2"; then
        return
    fi
    last 1 cargo install --locked --root "$folder" --version "$2" "$1"
}
