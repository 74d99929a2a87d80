"""Compares the test kit with hand-written property tests on known bugs of other libraries, and prints a table.

It needs Linux, Node, npm, pip, and crdt-fuzz on PATH or at CRDT_FUZZ_BIN.
"""

import argparse
import signal
import subprocess
import sys

import find
import fixed
import speed
from catalog import Bug, Library, library_names
from tools import Baseline, Kit, SetupError, Tool

TOOLS: dict[str, type[Tool]] = {"kit": Kit, "baseline": Baseline}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench/bugs", description=__doc__)
    add = parser.add_argument
    parts = "find the bugs (the default), run the kit on the fixed releases, or measure the CPU for each edit"
    add("part", nargs="?", choices=["find", "fixed", "speed"], default="find", help=parts)
    add("--blind", action="store_true", help="take the bugs that neither tool was developed with")
    add("--library", action="append", choices=library_names(), help="only this library; can be repeated")
    add("--bug", action="append", help="only bugs with this faulty release or these words; can be repeated")
    add("--releases", nargs=2, metavar=("FAULTY", "FIXED"), help="try these releases instead of the listed bugs")
    add("--tool", choices=list(TOOLS), help="find the bugs with only this tool")
    add("--budget", type=float, default=120, help="CPU seconds for each search; wall seconds in speed (default: 120)")
    add("--seed", type=int, default=1, help="the first seed (default: 1)")
    add("--pairs", type=int, default=3, help="pairs of runs in speed (default: 3)")
    arguments = parser.parse_args()
    if arguments.releases and len(arguments.library or []) != 1:
        parser.error("--releases needs exactly one --library")
    if arguments.budget <= 0 or arguments.pairs <= 0:
        parser.error("--budget and --pairs must be positive")
    return arguments


def select_bugs(arguments: argparse.Namespace) -> list[Library]:
    libraries = [Library(name, arguments.blind) for name in arguments.library or library_names()]
    for library in libraries:
        if arguments.releases:
            library.bugs = [Bug("unlisted", *arguments.releases)]
        elif arguments.bug:
            library.bugs = [bug for bug in library.bugs if matches(bug, arguments.bug)]
    if not any(library.bugs for library in libraries):
        raise SetupError("no bug matches the options")
    return libraries


def matches(bug: Bug, patterns: list[str]) -> bool:
    return any(pattern == bug.faulty or pattern.lower() in bug.what.lower() for pattern in patterns)


def main() -> None:
    arguments = parse_arguments()
    if arguments.part == "speed":
        speed.compare(arguments.pairs, arguments.seed, arguments.budget)
    elif arguments.part == "fixed":
        fixed.check(select_bugs(arguments), arguments.seed, arguments.budget)
    else:
        tools = [tool() for name, tool in TOOLS.items() if arguments.tool in (None, name)]
        find.compare(select_bugs(arguments), tools, arguments.seed, arguments.budget)


if __name__ == "__main__":
    # An exception stops the running search, which would otherwise go on without a budget.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except (SetupError, subprocess.CalledProcessError) as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
