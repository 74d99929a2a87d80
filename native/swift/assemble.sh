# shellcheck shell=bash
# What build-package and build-xcframework share. Both put the package together in $package, which is removed when they end.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# Swift names a path dependency after its folder, so the folder has no version in its name.
package=$scratch/sync-daemon-swift

# write_sources LIBRARY HEADERS: writes the manifest and the Swift sources into the package, and the C module into a folder.
write_sources() {
    local library=$1 headers=$2
    mkdir -p "$package/Sources/SyncDaemonFFI" "$headers"
    cp -R "$here/Package.swift" "$here/Sources" "$here"/../../LICENSE-* "$package"

    bash "$here/../generate" swift "$library" "$scratch/generated"
    cp "$scratch/generated/SyncDaemonFFI.swift" "$package/Sources/SyncDaemonFFI"
    cp "$scratch/generated/SyncDaemonC.h" "$headers"
    # The generated map uses Apple's module Darwin, which Linux lacks.
    printf 'module SyncDaemonC {\n    header "SyncDaemonC.h"\n    export *\n}\n' >"$headers/module.modulemap"
}

# write_archive FOLDER VERSION PLATFORM
write_archive() {
    mkdir -p "$1"
    # The variable keeps the tar of macOS from adding files with extended attributes.
    COPYFILE_DISABLE=1 tar -czf "$1/sync-daemon-swift-$2-$3.tar.gz" -C "$scratch" sync-daemon-swift
}
