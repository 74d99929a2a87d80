"""Runs one trial in namespaces of its own. When it ends, the kernel removes its processes and its devices."""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import astuple, dataclass
from functools import partial

import deletion
import fast
import gossip
import idle
import member
import slow

GOSSIP_SITES = [5, 10, 30]
# These measure CPU, so their trials run one at a time.
BUSY_SCENARIOS = ("loopback", "gossip", "first-sync", "deleted", "expiring")


def scenarios(kind: str, settings: idle.Settings) -> dict[str, list[Callable[[str], dict[str, float]]]]:
    """The variants of each scenario, for a kind of program."""
    if kind == "nats":
        return {
            "backlog": [slow.nats_backlog],
            "gossip": [partial(gossip.nats_small_writes, count=count) for count in GOSSIP_SITES],
            "first-sync": [gossip.nats_first_sync],
            "idle": [partial(idle.leaf_node, settings)],
        }
    both = [True, False]
    backlogs = [partial(member.backlog, is_mesh=is_mesh, is_upload=is_upload) for is_upload in both for is_mesh in both]
    return {
        "connect": [partial(slow.connect, round_trip_ms=ms) for ms in [300, 750, 1500, 3000]],
        "narrow": [partial(slow.narrow, kbit=kbit) for kbit in [32, 16, 8, 4]],
        "backlog": [slow.backlog],
        "writes": [slow.writes],
        "small-edit": [slow.small_edit],
        "two-hubs": [slow.two_hubs],
        "member": [partial(backlog, was_away=True) for backlog in backlogs],
        "linked-member": [partial(backlog, was_away=False) for backlog in backlogs],
        "loopback": [fast.pair],
        "gossip": [
            *(partial(gossip.small_writes, count=count, is_mesh=True) for count in GOSSIP_SITES),
            partial(gossip.small_writes, count=10, is_mesh=True, are_new=True),
            partial(gossip.small_writes, count=10, is_mesh=False),
        ],
        "first-sync": [gossip.first_sync],
        "deleted": [deletion.deleted],
        "expiring": [deletion.expiring],
        "idle-mesh": [partial(member.idle, settings, count=count) for count in [10, 30]],
        "idle": [partial(variant, settings) for variant in [idle.alone, idle.among_sites, idle.watched, idle.paired]],
        "idle-metered": [partial(idle.metered, settings)],
        "idle-crowd": [partial(idle.in_crowd, settings)],
    }


@dataclass(frozen=True)
class Program:
    kind: str
    label: str
    path: str


@dataclass(frozen=True)
class Trial:
    program: Program
    scenario: str
    variant: int
    settings: idle.Settings

    def run(self) -> dict[str, float]:
        """Returns the figures, or none if the trial has failed. Either way, it reports to standard error."""
        command = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc", sys.executable, os.path.abspath(__file__)]
        command += [self.program.kind, self.scenario, str(self.variant), self.program.path]
        command += map(str, astuple(self.settings))
        # The user's own settings and proxies must not reach the servers.
        environment = {"PATH": os.environ["PATH"]}
        with tempfile.TemporaryDirectory(prefix="lines-") as folder:
            done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
        figures: dict[str, float] = json.loads(done.stdout) if done.returncode == 0 else {}
        sys.stderr.write(f"{self.program.label}, {self.scenario}: {figures or done.stderr}\n")
        return figures


if __name__ == "__main__":
    if os.getpid() != 1:
        sys.exit("A trial changes the network, so it needs its own namespaces. Run `python3 bench/lines` instead.")
    kind, scenario, variant, path, *numbers = sys.argv[1:]
    settings = idle.Settings(*map(int, numbers))
    measure = scenarios(kind, settings)[scenario][int(variant)]
    print(json.dumps(measure(path)))
