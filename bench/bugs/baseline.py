"""The property test that one would write by hand with Hypothesis, for a module that has a class `Replica`.

python3 baseline.py MODULE FILE SEED SECONDS    searches; after a failure, FILE holds the counterexample
python3 baseline.py MODULE FILE                 replays FILE
"""

import importlib
import itertools
import json
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import TypeVar

from hypothesis import HealthCheck, Phase, given, seed, settings
from hypothesis import strategies as st

T = TypeVar("T")
Step = tuple[str, int, list[int]]
KIND = st.sampled_from(13 * ["edit"] + 6 * ["sync"] + ["reload"])
STEP = st.tuples(KIND, st.integers(0, 2), st.binary(min_size=24, max_size=24).map(list))
# Without a length, Hypothesis makes lists of about five steps.
STEPS = st.integers(1, 100).flatmap(lambda length: st.lists(STEP, min_size=length, max_size=length))

module, file = Path(sys.argv[1]), Path(sys.argv[2])
sys.path.insert(0, str(module.parent))
Replica = importlib.import_module(module.stem).Replica
counts = {"edits": 0}


class Pick:
    def __init__(self, numbers: list[int]) -> None:
        self.numbers = iter(numbers)

    def below(self, n: int) -> int:
        return next(self.numbers, 0) % max(n, 1)

    def flip(self) -> bool:
        return self.below(2) == 1

    def one_of(self, items: Iterable[T]) -> T:
        options = list(items)
        return options[self.below(len(options))]


def converges(steps: list[Step]) -> None:
    replicas = [Replica(number) for number in range(3)]
    for index, (kind, at, numbers) in enumerate(steps):
        replica = replicas[at]
        if kind == "edit":
            counts["edits"] += 1
            replica.edit(1000 * index, replica.command(Pick(numbers)))
        elif kind == "sync":
            other = replicas[(at + 1 + numbers[0] % 2) % 3]
            replica.apply_delta(other.delta_since(replica.version()))
        elif hasattr(Replica, "load"):
            replicas[at] = Replica.load(replica.save())
            assert replicas[at].view() == replica.view()
    for replica, other in itertools.permutations(replicas, 2):
        replica.apply_delta(other.delta_since(replica.version()))
    for replica in replicas:
        assert replica.view() == replicas[0].view()
        verdict = replica.invariant() if hasattr(replica, "invariant") else None
        assert verdict in (None, True), verdict


@settings(
    max_examples=10**9,
    phases=[Phase.generate],
    deadline=None,
    database=None,
    report_multiple_bugs=False,
    suppress_health_check=list(HealthCheck),
)
@given(steps=STEPS)
def search(until: float, steps: list[Step]) -> None:
    if time.monotonic() > until:
        raise KeyboardInterrupt  # Hypothesis has no time limit, and treats SystemExit as a failure
    file.write_text(json.dumps(steps))  # first, so that a crash or a hang also leaves its steps
    converges(steps)


if len(sys.argv) == 3:
    converges(json.loads(file.read_text()))
else:
    try:
        seed(int(sys.argv[3]))(search)(time.monotonic() + float(sys.argv[4]))
    except KeyboardInterrupt:
        pass
    finally:
        print(json.dumps(counts))
