#!/usr/bin/env bash
# Writes the samples with the program that CRDT_FUZZ names; see README.md.
set -euo pipefail -o noclobber
cd "$(dirname "$0")"
out=$(mktemp -d)
trap 'rm -r "$out"' EXIT

# The status 1 means that the kit has found the faults.
"$CRDT_FUZZ" external --keep-going --schedules 300 --threads 1 --out "$out" -- \
    python3 -B ../../../adapters/python/crdt_fuzz.py cart.py Cart > "$out/report" || [ $? = 1 ]
sed -n 's/^  new: //p' "$out/report" > known.txt
for file in "$out"/*.replay; do
    cat "$file" > "$(basename "$file")"
done
