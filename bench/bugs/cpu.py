"""Runs a command with a budget of CPU time, which depends much less on the machine's load than wall time does."""

import os
import resource
import signal
import subprocess
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

Command = Sequence[str | Path]

POLL_SECONDS = 0.1
# A command that uses no CPU for this long is stuck, and would never exhaust its budget.
IDLE_SECONDS = 30


@dataclass(frozen=True)
class Run:
    status: int | None  # None if it had to be stopped
    seconds: float  # user and system time of all its processes
    output: str
    errors: str


def run(command: Command, budget: float, folder: Path) -> Run:
    with (
        tempfile.TemporaryFile("w+", errors="replace") as output,
        tempfile.TemporaryFile("w+", errors="replace") as errors,
    ):
        before = seconds_of_ended_children()
        process = subprocess.Popen(command, cwd=folder, stdin=subprocess.DEVNULL, stdout=output, stderr=errors)
        try:
            sampled = watch(process, budget)
            status = process.poll()
        finally:
            stop(process)
        # The exact figure lacks the processes that nobody has waited for.
        seconds = max(sampled, seconds_of_ended_children() - before)
        output.seek(0)
        errors.seek(0)
        return Run(status, seconds, output.read(), errors.read())


def watch(process: subprocess.Popen[bytes], budget: float) -> float:
    """Waits until the process has ended, spent its budget or got stuck, and returns the CPU time seen."""
    seconds = 0.0
    busy_at = time.monotonic()
    while process.poll() is None and seconds < budget and time.monotonic() - busy_at < IDLE_SECONDS:
        time.sleep(POLL_SECONDS)
        sample = sum(map(seconds_of, tree(process.pid)))
        if sample > seconds:
            seconds = sample
            busy_at = time.monotonic()
    return seconds


def stop(process: subprocess.Popen[bytes]) -> None:
    if process.poll() is not None:
        return
    # The kit's children have process groups of their own.
    for pid in tree(process.pid):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    process.wait()


def tree(pid: int) -> list[int]:
    """A process and its descendants, parents first."""
    pids = [pid]
    with suppress(FileNotFoundError, ProcessLookupError):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            for child in (thread / "children").read_text().split():
                pids += tree(int(child))
    return pids


def seconds_of(pid: int) -> float:
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return 0
    fields = stat.rpartition(")")[2].split()
    ticks = fields[11:15]  # utime, stime, cutime and cstime in proc(5)
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def seconds_of_ended_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
