#!/usr/bin/env bash
# Writes the samples with the program that CRDT_FUZZ names; see README.md.
set -euo pipefail -o noclobber
cd "$(dirname "$0")"
out=$(mktemp -d)
trap 'rm -r "$out"' EXIT

for class in CombinesToTheLast DropsEarlyOps SavesOnlyItsOwn CardsThatMustNotInterleave; do
    # The status 1 means that the kit has found the fault.
    "$CRDT_FUZZ" external --threads 1 --out "$out/$class" -- \
        python3 -B ../../../adapters/python/crdt_fuzz.py ../../external/running.py "$class" || [ $? = 1 ]
    cat "$out/$class"/*.replay > "$class.replay"
done
