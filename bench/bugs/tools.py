"""The two tools under comparison, behind one interface."""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

import cpu
from catalog import Subject, pinned
from releases import SOURCES

# A replay that takes more CPU time counts as a hang.
REPLAY_SECONDS = 10
# A limit on the wall time that leaves it to the CPU budget to end a search.
DAY = 86_400
# With -S, the packages of the machine cannot shadow those of a release.
INTERPRETERS = {"npm": ["node"], "pypi": [sys.executable, "-S"]}


class SetupError(Exception):
    """A tool could not test a class at all, which is neither a find nor a miss."""


@dataclass(frozen=True)
class Search:
    run: cpu.Run
    edits: int  # zero if the tool was stopped before it could tell
    counterexample: str | None  # not yet confirmed by a replay


class Tool(Protocol):
    name: str

    def search(self, subject: Subject, seed: int, budget: float, wall_seconds: int = DAY) -> Search:
        """Runs until the first failure, and does not shrink it."""

    def search_against(self, subject: Subject, fixed: Subject, seed: int, budget: float) -> Search:
        """Runs until a failure that the fixed release may lack."""

    def replay_command(self, subject: Subject, file: Path) -> cpu.Command: ...


def replay(tool: Tool, subject: Subject, counterexample: str) -> cpu.Run:
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "counterexample")
        file.write_text(counterexample)
        return cpu.run(tool.replay_command(subject, file), REPLAY_SECONDS, file.parent)


class Kit:
    name = "kit"

    def __init__(self) -> None:
        program = shutil.which(os.environ.get("CRDT_FUZZ_BIN", "crdt-fuzz"))
        if program is None:
            raise SetupError("cannot find crdt-fuzz: install it, or set CRDT_FUZZ_BIN to its path")
        self.program = os.path.abspath(program)

    def adapter_command(self, subject: Subject) -> list[str]:
        registry = subject.release.registry
        language = "javascript" if registry == "npm" else "python"
        code = subprocess.check_output([self.program, "adapter", language])
        adapter = subject.release.place(f"crdt_fuzz{subject.module.suffix}", code)
        return [*INTERPRETERS[registry], str(adapter), str(subject.module), "Replica"]

    def command(self, subject: Subject, *options: str | Path) -> cpu.Command:
        return [self.program, "external", *options, "--", *self.adapter_command(subject)]

    def fuzz_command(self, subject: Subject, seed: int, wall_seconds: int, *options: str | Path) -> cpu.Command:
        limits = ["--threads", "1", "--seed", str(seed), "--for", f"{wall_seconds}s"]
        return self.command(subject, "--quiet", "--fresh", *limits, *options)

    def replay_command(self, subject: Subject, file: Path) -> cpu.Command:
        return self.command(subject, "replay", file)

    def search(self, subject: Subject, seed: int, budget: float, wall_seconds: int = DAY) -> Search:
        return self.run(self.fuzz_command(subject, seed, wall_seconds, "--json", "--shrink-for", "0"), budget)

    def search_against(self, subject: Subject, fixed: Subject, seed: int, budget: float) -> Search:
        """The fixed release and the shrinking, which shows the commands to steer around, count towards the budget."""
        options = ["--json", "--shrink-for", "2s", "--against", shlex.join(self.adapter_command(fixed))]
        return self.run(self.fuzz_command(subject, seed, DAY, *options), budget)

    def run(self, command: cpu.Command, budget: float) -> Search:
        with tempfile.TemporaryDirectory() as folder:
            run = cpu.run(command, budget, Path(folder))
        if run.status is None:
            return Search(run, 0, None)
        if not run.output:
            raise SetupError(run.errors)
        report = json.loads(run.output.splitlines()[0])
        return Search(run, report["steps"]["edit"], report.get("replay"))


class Baseline:
    name = "baseline"

    def replay_command(self, subject: Subject, file: Path) -> cpu.Command:
        registry = subject.release.registry
        framework = pinned(registry, "fast-check" if registry == "npm" else "hypothesis")
        source = SOURCES / f"baseline{subject.module.suffix}"
        script = framework.place(source.name, source.read_bytes())
        return [*INTERPRETERS[registry], script, subject.module, file]

    def search_against(self, subject: Subject, fixed: Subject, seed: int, budget: float) -> Search:
        """A property test stops at any failure."""
        return self.search(subject, seed, budget)

    def search(self, subject: Subject, seed: int, budget: float, wall_seconds: int = DAY) -> Search:
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "steps")
            command = [*self.replay_command(subject, file), str(seed), str(wall_seconds)]
            run = cpu.run(command, budget, file.parent)
            steps = file.read_text() if file.exists() else None
        if steps is None and run.status is not None:
            raise SetupError(run.errors)
        counts = [json.loads(line) for line in run.output.splitlines() if line.startswith('{"edits"')]
        edits = counts[-1]["edits"] if counts else 0
        # The last steps of a search that was stopped may be a hang.
        return Search(run, edits, None if run.status == 0 else steps)
