"""Runs the kit on the fixed releases. Only reading a report tells whether it shows another fault or a false alarm."""

import json
import math

import cpu
import table
from catalog import Library
from releases import TARGET
from tools import DAY, Kit


def check(libraries: list[Library], seed: int, budget: float) -> None:
    kit = Kit()
    table.heading("library", "release", "outcome", "CPU", "report")
    for library in libraries:
        for version in dict.fromkeys(bug.fixed for bug in library.bugs):
            subject = library.at(version)
            search = kit.search(subject, seed, budget)
            seconds = f"{search.run.seconds:.1f} s"
            if search.counterexample is None:
                table.row(library.name, version, "passed", seconds, "")
                continue

            # Shrinking gets a run of its own, so that the budget cannot cut off a report.
            summary = json.loads(search.run.output)
            folder = TARGET / "fixed" / f"{library.name}-{version}-seed-{seed}"
            folder.mkdir(parents=True, exist_ok=True)
            limits = ["--schedules", str(summary["schedules"]), "--shrink-for", "30s"]
            command = kit.fuzz_command(subject, seed, DAY, "--out", folder, *limits)
            shrunk = cpu.run(command, math.inf, folder)
            report = folder / "report.txt"
            report.write_text(shrunk.output + shrunk.errors)
            table.row(library.name, version, summary["outcome"], seconds, report)
