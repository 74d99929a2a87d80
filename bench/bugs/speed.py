"""Compares the CPU time for each edit of the kit and of fast-check, with the same Yjs classes."""

import math
import statistics

import table
from catalog import LIBRARIES, Subject, pinned
from tools import Baseline, Kit, SetupError, Tool

# How many seeds may end in a failure before the measurement is given up.
MAX_FAILURES = 10


def compare(pairs: int, seed: int, seconds: float) -> None:
    release = pinned("npm", "yjs")
    for adapter in ("yjs-short.mjs", "yjs.mjs"):
        module = release.place(adapter, (LIBRARIES / adapter).read_bytes())
        table.heading(f"CPU for each edit of {adapter} with Yjs {release.version}", "kit", "fast-check", "ratio")
        compare_with(Subject(release, module), pairs, seed, seconds)
        print()


def compare_with(subject: Subject, pairs: int, seed: int, seconds: float) -> None:
    ratios = []
    for pair in range(pairs):
        first_seed = seed + pair * MAX_FAILURES
        kit = microseconds_per_edit(Kit(), subject, first_seed, seconds)
        baseline = microseconds_per_edit(Baseline(), subject, first_seed, seconds)
        ratios.append(kit / baseline)
        table.row(f"pair {pair + 1}", f"{kit:.0f} µs", f"{baseline:.0f} µs", f"{kit / baseline:.2f}")
    table.row("median", "", "", f"{statistics.median(ratios):.2f}")


def microseconds_per_edit(tool: Tool, subject: Subject, first_seed: int, seconds: float) -> float:
    for seed in range(first_seed, first_seed + MAX_FAILURES):
        # A tool reports its edits only if it ends by itself, so this limit is one of wall time.
        search = tool.search(subject, seed, math.inf, math.ceil(seconds))
        # A run that a failure has cut short would mostly measure how Node starts.
        if search.run.status == 0:
            return 1e6 * search.run.seconds / search.edits
    raise SetupError(f"the {tool.name} found a failure with each of {MAX_FAILURES} seeds; try a smaller --budget")
