#!/usr/bin/env bash
# Where the daemon's processor time goes in a work: `./profile.sh paced --readers 10 --servers daemon`. Needs Linux `perf`.
# The arguments are those of `load run`; each start of a daemon gets a table.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

# `load` starts this script in place of the daemon.
if [ -n "${PROFILES:-}" ]; then
    perf record -q -e cpu-clock -F 999 -g -o "$PROFILES/$(date +%s%N)" -p $$ >/dev/null 2>&1 &
    sleep 0.5
    exec "$here/../../target/release/sync-daemon" "$@"
fi

PROFILES=$(mktemp -d)
export PROFILES
trap 'rm -r "$PROFILES"' EXIT
(cd "$here" && cargo run -q --release -- run "$@" --daemon "$here/profile.sh" >/dev/null)
while pgrep -f "perf record .*$PROFILES" >/dev/null; do sleep 0.1; done

# A sample in the kernel counts for what the kernel was asked to do; any other for the function it is in.
for profile in "$PROFILES"/*; do
    perf script -i "$profile" -F comm,ip,sym,dso 2>/dev/null | awk -v RS= -F '\n' '
        function part() {
            if ($2 ~ /kernel/) {
                if (/f(data)?sync/) return "kernel: fsync"
                if (/vfs_(write|read)/ && /ext4|xfs|btrfs|generic_file/) return "kernel: writing and reading files"
                if (/sock_(send|write)|sys_send/) return "kernel: sending"
                if (/sock_(recv|read)|sys_recv/) return "kernel: receiving"
                if (/epoll|futex|sched|eventfd|nanosleep/) return "kernel: waiting and waking"
                return /page_fault/ ? "kernel: fresh memory" : "kernel: other"
            }
            if ($2 ~ /mi_|mem(cpy|move|set|cmp)/) return "allocating, copying, comparing bytes"
            if ($2 ~ /redb|sync_daemon::store/) return "store"
            if ($2 ~ /crdt::sync|btree/) return "protocol and its maps"
            if ($2 ~ /crdt::|automerge::|hexane/) return "documents and their encoding"
            if ($2 ~ /sync_daemon::|tungstenite/) return "lanes, connections, gateways"
            return $2 ~ /tokio|mio|futures|clock_gettime|libc/ ? "runtime" : "other"
        }
        { count[part()]++ }
        END {
            printf "\n%d samples\n", NR; fflush()
            for (name in count) printf "%3.0f%% %s\n", 100 * count[name] / NR, name | "sort -rn"
        }'
done
