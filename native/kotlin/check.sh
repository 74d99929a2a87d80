# shellcheck shell=bash disable=SC2154
# The part of .ci/native for Kotlin.
source native/kotlin/tools.sh

step "Kotlin: the tools"
need jar default-jdk-headless
need strip binutils
need python3
python3 -m pip --version >/dev/null 2>&1 || install_package python3-pip
# An unpacked copy of Debian's JNA would not find its native part.
[ -f "${JNA_JAR:-/usr/share/java/jna.jar}" ] || install_package libjna-java
need_kotlin_tools
from_conda ktlint "$KTLINT_VERSION"

step "Kotlin: ktlint"
(cd native/kotlin && java -XX:TieredStopAtLevel=1 -jar "$cache/ktlint-$KTLINT_VERSION/libexec/ktlint/ktlint-cli-all.jar" --log-level=warn)

step "Kotlin: the jar"
rm -rf "${out:?}"/*
bash native/kotlin/build-jar "$library" "$out" 0.0.0
python3 -c 'import sys, xml.dom.minidom; xml.dom.minidom.parse(sys.argv[1])' "$out/sync-daemon-0.0.0.pom"

step "Kotlin: the programs that use the jar"
class_path=$(echo "$out"/sync-daemon-0.0.0-*64.jar):$dependencies:$kotlin_home/lib/kotlin-test.jar
compile "$class_path" -d "$out/classes" native/kotlin/Example.kt native/kotlin/tests
# JNA unpacks the library for each run, and a killed app leaves that copy behind.
run_class=(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC "-Djna.tmpdir=$out/unpacked" -cp "$class_path:$out/classes")

step "Kotlin: what the scenarios do not cover"
timeout 300 "${run_class[@]}" tests.MainKt

step "Kotlin: the manual's program"
awk '/^```/ && shown { exit } shown; /^```kotlin$/ { shown = 1 }' docs/apps/native/kotlin.md | diff - native/kotlin/Example.kt ||
    fail "the first Kotlin block of docs/apps/native/kotlin.md must be native/kotlin/Example.kt"
(
    start_daemon
    timeout 60 "${run_class[@]}" ExampleKt first "ws://$address" "$token" Tent >/dev/null
    # The second device can have the first card only from the daemon.
    titles=$(timeout 60 "${run_class[@]}" ExampleKt second "ws://$address" "$token" Stove | sort | xargs)
    [ "$titles" = "Stove Tent" ] || fail "the manual's program has printed: $titles"
)

printf '#!/usr/bin/env bash\nexec %s scenarios.ProtocolKt\n' "$(printf '%q ' "${run_class[@]}")" >"$out/app"
chmod +x "$out/app"
