# shellcheck shell=bash disable=SC2154
# The part of .ci/native for Swift.

# Programs that this compiler has built also need its libraries, so all of them run through $enter.
enter=env
if ! command -v swift >/dev/null; then
    step "Swift: the compiler"
    toolchain=$(dirname "$built")/swift-toolchain
    bash native/swift/install-toolchain "$toolchain"
    enter=$toolchain/enter
fi

step "Swift: the package, as a release has it"
need strip binutils
rm -rf "${out:?}"/*
bash native/swift/build-package "$library" "$out" 0.0.0
tar -xzf "$out"/sync-daemon-swift-0.0.0-*.tar.gz -C "$out"
cp -r native/swift/checks "$out"
last 1 "$enter" swift build --package-path "$out/checks" --build-tests -Xswiftc -warnings-as-errors
programs=$out/checks/.build/debug

printf '#!/usr/bin/env bash\nexec %q %q\n' "$enter" "$programs/ScenarioApp" >"$out/app"
chmod +x "$out/app"

if "$enter" swift format --version >/dev/null 2>&1; then
    step "Swift: swift-format"
    "$enter" swift format lint --strict --recursive native/swift
    # A list of rules turns off all others, so this rule has a run of its own.
    documented='{"rules": {"AllPublicDeclarationsHaveDocumentation": true}, "lineLength": 132, "indentation": {"spaces": 4}}'
    "$enter" swift format lint --strict --recursive --configuration "$documented" native/swift/Sources
fi

step "Swift: what the scenarios do not cover"
last 1 "$enter" swift test --package-path "$out/checks" --skip-build --disable-swift-testing

step "Swift: the manual's program"
awk '/^## / { found = ($0 == "## A whole program") } found && /^```/ { if (inside++) exit; next } inside' docs/apps/native/swift.md |
    diff - native/swift/checks/Sources/Example/main.swift || fail "docs/apps/native/swift.md does not show the program that is run"
(
    start_daemon
    # expect_board DIRECTORY SERVER TITLE OUTPUT
    expect_board() {
        local printed
        printed=$(TOKEN=$token "$enter" "$programs/Example" "$1" "$2" "$3")
        [ "$printed" = "$4" ] || fail "the manual's program has printed: $printed"
    }
    expect_board phone "ws://$address" Tent "Tent"
    # The daemon refuses this token, so the card stays on the device until the next run.
    token=wrong expect_board phone "ws://$address" Stove $'The card is saved, and will be sent by a later run.\nTent\nStove'
    expect_board phone "ws://$address" Map $'Tent\nStove\nMap'
    # A new device adds its card before it has the others, so the order is open.
    titles=$(TOKEN=$token "$enter" "$programs/Example" laptop "ws://$address" Rope | sort)
    [ "$titles" = $'Map\nRope\nStove\nTent' ] || fail "a second device has printed: $titles"
)
