"""Measures daemons and NATS leaf nodes on slow lines with real TCP, and prints a table.

It needs Linux, root, iproute2 and openssl. docs/benchmarks.md describes the scenarios.
"""

import argparse
import os
import shutil
import statistics
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from idle import Settings
from trial import BUSY_SCENARIOS, Program, Trial, scenarios


def parse_program(kind: str, argument: str) -> Program:
    label, _, name = argument.rpartition("=")
    path = shutil.which(name)
    if path is None:
        raise argparse.ArgumentTypeError(f"{name} is not a program")
    return Program(kind, label or name, os.path.abspath(path))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench/lines", description=__doc__)
    for kind, name in [("daemon", "sync-daemon"), ("nats", "nats-server")]:
        parser.add_argument(
            f"--{kind}",
            dest="programs",
            action="append",
            type=partial(parse_program, kind),
            metavar="[LABEL=]PATH",
            help=f"a {name} to measure; may be repeated",
        )
    defaults = Settings()
    names = list(scenarios("daemon", defaults))
    slow = [name for name in names if not name.startswith((*BUSY_SCENARIOS, "idle"))]
    parser.add_argument("--only", nargs="+", choices=names, default=slow, help="default: those on slow lines")
    parser.add_argument("--runs", type=int, default=1, help="print the median of this many runs (default: 1)")
    parser.add_argument("--jobs", type=int, default=32, help="trials on slow lines that run at once (default: 32)")
    idle = parser.add_argument_group("idle scenarios")
    for name, meaning in [
        ("settle", "seconds to wait before counting"),
        ("window", "seconds to count for"),
        ("sites", "sites around the hub"),
        ("crowd", "sites around the hub in idle-crowd"),
    ]:
        idle.add_argument(f"--{name}", type=int, default=getattr(defaults, name), help=f"{meaning} (default: %(default)s)")
    arguments = parser.parse_args()
    if not arguments.programs:
        parser.error("name a program with --daemon or --nats")
    if min(arguments.runs, arguments.jobs, arguments.settle, arguments.window, arguments.sites, arguments.crowd) < 1:
        parser.error("--runs, --jobs, --settle, --window, --sites and --crowd must be at least 1")
    return arguments


def plan(programs: list[Program], names: list[str], runs: int, settings: Settings) -> list[Trial]:
    """The programs take turns in alternating order, so that a change in the machine's load affects all alike."""
    return [
        Trial(program, scenario, variant, settings)
        for scenario in names
        for run in range(runs)
        for program in (programs[::-1] if run % 2 else programs)
        for variant in range(len(scenarios(program.kind, settings).get(scenario, [])))
    ]


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def cell(values: list[float]) -> str:
    if not values:
        return ""
    if isinstance(values[0], bool):
        return "yes" if all(values) else "no"
    median = number(statistics.median(values))
    return median if len(values) == 1 else f"{median} ({number(min(values))} to {number(max(values))})"


def print_table(programs: list[Program], trials: list[Trial], results: list[dict[str, float]]) -> None:
    rows: dict[str, dict[Program, list[float]]] = {}
    for trial, figures in zip(trials, results):
        for name, value in (figures or {"a trial failed": True}).items():
            row = rows.setdefault(f"`{trial.scenario}` | {name}", {program: [] for program in programs})
            row[trial.program].append(value)
    print(f"| Scenario | Figure | {' | '.join(program.label for program in programs)} |")
    print("|---|---|" + "---:|" * len(programs))
    for name, row in rows.items():
        print(f"| {name} | {' | '.join(cell(row[program]) for program in programs)} |")


def main() -> int:
    arguments = parse_arguments()
    settings = Settings(arguments.settle, arguments.window, arguments.sites, arguments.crowd)
    trials = plan(arguments.programs, arguments.only, arguments.runs, settings)
    waiting = [trial for trial in trials if trial.scenario not in BUSY_SCENARIOS]
    busy = [trial for trial in trials if trial.scenario in BUSY_SCENARIOS]
    with ThreadPoolExecutor(arguments.jobs) as pool:
        results = list(pool.map(Trial.run, waiting))
    for trial in busy:
        results.append(trial.run())
    print_table(arguments.programs, waiting + busy, results)
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
