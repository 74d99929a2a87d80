"""Measures how much CPU time each tool needs to find each bug."""

import sys
from dataclasses import dataclass

import table
from catalog import Bug, Library
from releases import TARGET
from tools import Tool, replay

REPORTS = TARGET / "found"


@dataclass(frozen=True)
class Result:
    seconds: float | None  # None for a miss
    rejected: int  # failures that do not tell the two releases apart

    def __str__(self) -> str:
        outcome = "missed" if self.seconds is None else f"{self.seconds:.1f} s"
        return f"{outcome} ({self.rejected} rejected)" if self.rejected else outcome


def compare(libraries: list[Library], tools: list[Tool], seed: int, budget: float) -> None:
    REPORTS.mkdir(parents=True, exist_ok=True)
    print(f"The counterexamples are kept in {REPORTS}.", file=sys.stderr)
    names = [tool.name for tool in tools]
    table.heading("library", "bug", "faulty", "fixed", *names)
    finders: list[set[str]] = []
    for library in libraries:
        for bug in library.bugs:
            results = {tool.name: hunt(tool, library, bug, seed, budget) for tool in tools}
            finders.append({name for name, result in results.items() if result.seconds is not None})
            what = f"[{bug.what}]({bug.source})" if bug.source else bug.what
            table.row(library.name, what, bug.faulty, bug.fixed, *results.values())
    totals = [sum(name in found_by for found_by in finders) for name in names]
    table.row("all", f"found, of {len(finders)}", "", "", *totals)
    if len(tools) > 1:
        table.row("all", "found by this tool alone", "", "", *(finders.count({name}) for name in names))


def hunt(tool: Tool, library: Library, bug: Bug, seed: int, budget: float) -> Result:
    """Looks for a counterexample that fails on the faulty release and passes on the fixed one. Replays are free."""
    faulty = library.at(bug.faulty)
    fixed = library.at(bug.fixed)
    spent = 0.0
    rejected = 0
    while spent < budget:
        search = tool.search_against(faulty, fixed, seed + rejected, budget - spent)
        spent += search.run.seconds
        if search.counterexample and replay(tool, fixed, search.counterexample).status == 0:
            failure = replay(tool, faulty, search.counterexample)
            if failure.status != 0:
                name = f"{library.name}-{bug.faulty}-{bug.fixed}-{tool.name}"
                (REPORTS / f"{name}.replay").write_text(search.counterexample)
                (REPORTS / f"{name}.txt").write_text(failure.output + failure.errors)
                return Result(spent, rejected)
        if search.run.status is None:
            break
        rejected += 1
    return Result(None, rejected)
