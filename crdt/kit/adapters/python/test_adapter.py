"""Tests of the adapter itself. For an example to copy, see test_cart.py."""

import json
import os
import subprocess
import sys
import threading
from collections import defaultdict
from dataclasses import dataclass
from enum import Enum

import crdt_fuzz
import pytest
from crdt_fuzz import check


class Color(Enum):
    RED = 1
    BLUE = 2


@dataclass(frozen=True)
class Paint:
    color: Color
    at: tuple


class Tally:
    def __init__(self, replica):
        self.replica = replica
        self.counts = defaultdict(lambda: 0)

    def command(self, pick):
        return Paint(pick.one_of(Color), (0, pick.below(2)))

    def edit(self, now, command):
        self.counts[self.replica, command.color, command.at] += 1

    def merge(self, other):
        for key, count in other.counts.items():
            self.counts[key] = max(count, self.counts[key])

    def view(self):
        return self.counts


class CountsInPrepare(Tally):
    edit = merge = None
    last_id = 0

    def prepare(self, now, command):
        self.last_id += 1
        return self.replica, self.last_id

    def effect(self, op):
        assert op not in self.counts
        self.counts[op] = 1


class NoView(Tally):
    def view(self):
        pass


class ReturnsData(Tally):
    def edit(self, now, command):
        return {command: 1}


class SharesState(Tally):
    counts = defaultdict(int)  # noqa: RUF012

    def __init__(self, replica):
        self.replica = replica


class ChangesOther(Tally):
    def merge(self, other):
        super().merge(other)
        other.counts.clear()


class Misspelled(Tally):
    def invarient(self):
        return False


class FailsOnLateChoice(Tally):
    def command(self, pick):
        return [pick.below(10) for _ in range(100)][-1]

    def edit(self, now, command):
        assert command != 7
        self.counts[self.replica] += 1


class PanicException(BaseException):
    pass


class Panics(Tally):
    def merge(self, other):
        if any(other.counts.values()) and any(self.counts.values()) and other.counts != self.counts:
            raise PanicException("index out of bounds")
        super().merge(other)


class CrashesOnBlue(Tally):
    def edit(self, now, command):
        if command.color is Color.BLUE:
            os._exit(7)
        super().edit(now, command)


class DiffersInLastDigit(Tally):
    def view(self):
        return 2**70 + self.replica


class HoldsLock(Tally):
    """A lock stands for any object that pickle cannot copy."""

    def __init__(self, replica):
        super().__init__(replica)
        self.lock = threading.Lock()


class SavesItself(HoldsLock):
    def save(self):
        return self.replica, dict(self.counts)

    @classmethod
    def load(cls, saved):
        replica, counts = saved
        loaded = cls(replica)
        loaded.counts.update(counts)
        return loaded


class SavesItselfAndAddsUp(SavesItself):
    def merge(self, other):
        for key, count in other.counts.items():
            self.counts[key] += count


class LoadsInPlace(SavesItself):
    def load(self, saved):
        self.replica, self.counts = saved


class LoadsNothing(SavesItself):
    @classmethod
    def load(cls, saved):
        pass


class SavesToFiles(Tally):
    def save(self, path):
        raise NotImplementedError

    @classmethod
    def load(cls, path):
        raise NotImplementedError


class SavesCountsOnly(Tally):
    def save(self):
        return dict(self.counts)

    @classmethod
    def load(cls, saved):
        raise NotImplementedError


class PicklesCountsOnly(Tally):
    def __getstate__(self):
        return {"counts": self.counts}


class Adopts(Tally):
    def merge(self, other):
        self.counts = other.counts

    def export_state(self):
        return self.counts

    def merge_state(self, state):
        self.counts = state


class HasNativeVersion(Tally):
    def version(self):
        return threading.Lock()

    def delta_since(self, version):
        return [version.locked()]

    def combine_deltas(self, deltas):
        return [item for delta in deltas for item in delta]

    def apply_delta(self, delta):
        self.counts = delta


class CountsDisposals(Tally):
    disposals = 0

    def dispose_replica(self):
        CountsDisposals.disposals += 1

    def view(self):
        return self.disposals


def ref(number):
    return {"$ref": number}


def ask(call, *args):
    return {"call": call, "args": args}


def keep(number, call, *args):
    return {"call": call, "keep": number, "args": args}


A, B, COMMAND = map(ref, range(3))


def last_reply(crdt, *requests):
    """The requests may use the replicas `A` and `B`, and a `COMMAND` of `A`."""
    setup = [keep(0, "create", 0), keep(1, "create", 1), keep(2, "command", A, [0] * 5)]
    lines = "".join(json.dumps(request) + "\n" for request in [*setup, *requests])
    command = [sys.executable, crdt_fuzz.__file__, __file__, crdt.__name__]
    output = subprocess.check_output(command, input=lines, text=True)
    return json.loads(output.splitlines()[-1])


@pytest.fixture
def fuzz(tmp_path):
    return lambda crdt: check(crdt, "--threads", "1", "--schedules", "64", "--out", str(tmp_path))


@pytest.mark.parametrize("crdt", [Tally, CountsInPrepare, HoldsLock, SavesItself, SavesToFiles, SavesCountsOnly])
def test_right_types_pass(fuzz, crdt):
    fuzz(crdt)


@pytest.mark.parametrize(
    ("crdt", "message"),
    [
        (NoView, "the view is still None"),
        (ReturnsData, "edit returned a value of the type dict"),
        (SharesState, "an untouched replica has changed"),
        (ChangesOther, "must not change the other replica"),
        (Misspelled, "call it invariant"),
        (LoadsInPlace, "load must be a class method"),
        (LoadsNothing, "load returned a value of the type NoneType"),
    ],
)
def test_mistakes_are_named(fuzz, crdt, message):
    with pytest.raises(RuntimeError, match=message):
        fuzz(crdt)


def test_a_failure_begins_with_the_law(fuzz):
    with pytest.raises(AssertionError, match=r"^law broken: "):
        fuzz(DiffersInLastDigit)


def test_a_wrong_type_with_save_and_load_fails(fuzz):
    with pytest.raises(AssertionError, match=r"^law broken: "):
        fuzz(SavesItselfAndAddsUp)


def test_a_command_can_make_many_choices(fuzz):
    with pytest.raises(AssertionError, match=r"(?s)no-panic.*shrunk to 1\n.*● 1: 7"):
        fuzz(FailsOnLateChoice)


def test_a_panic_of_a_rust_extension_breaks_a_law(fuzz):
    with pytest.raises(AssertionError, match=r"(?s)no-panic.*PanicException: index out of bounds"):
        fuzz(Panics)


def test_a_crash_is_shrunk(fuzz):
    with pytest.raises(RuntimeError, match=r"(?s)shrunk to 1\n.*Color\.BLUE"):
        fuzz(CrashesOnBlue)


@pytest.mark.parametrize(("crdt", "offered"), [(SavesItself, "save"), (SavesToFiles, "merge"), (SavesCountsOnly, "merge")])
def test_protocol_offers_save_only_if_it_is_for_the_kit(crdt, offered):
    functions = last_reply(crdt, ask("describe", 1))["result"]["functions"]
    assert {"save", "merge"} & set(functions) == {offered}


def test_protocol_lets_merge_adopt_objects():
    assert last_reply(Adopts, ask("merge", B, A), ask("edit", A, 0, COMMAND), ask("view", B)) == {"result": {}}


def test_protocol_keeps_a_state_unchanged():
    merge = ask("merge_state", B, ref(3))
    edits = [ask("edit", A, 0, COMMAND), ask("edit", B, 0, COMMAND)]
    assert last_reply(Adopts, keep(3, "export_state", A), merge, *edits, merge, ask("view", B)) == {"result": {}}


def test_protocol_carries_a_state_to_another_process():
    packed = last_reply(SavesItself, ask("edit", A, 0, COMMAND), keep(3, "export_state", A), ask("pack", ref(3)))
    view = last_reply(SavesItself, keep(3, "unpack", packed["result"]), ask("merge_state", B, ref(3)), ask("view", B))
    assert list(view["result"].values()) == [1]


def test_protocol_names_the_remedy_if_a_state_cannot_be_exported():
    assert "give the class `export_state()`" in last_reply(HoldsLock, keep(3, "export_state", A))["fatal"]


@pytest.mark.parametrize(("crdt", "is_whole"), [(Tally, True), (SavesItself, False), (PicklesCountsOnly, False)])
def test_protocol_has_fingerprints_only_of_whole_states(crdt, is_whole):
    reply = last_reply(crdt, ask("edit", A, 0, COMMAND), ask("fingerprint", A))
    assert (reply["result"] is not None) == is_whole


def test_protocol_keeps_a_native_version_and_combines_deltas():
    makes = [keep(3, "version", B), keep(4, "delta_since", A, ref(3)), keep(5, "combine_deltas", A, ref(4), ref(4))]
    view = last_reply(HasNativeVersion, *makes, ask("apply_delta", B, ref(5)), ask("view", B))
    assert view == {"result": [False, False]}


def test_protocol_disposes_of_a_replica_once():
    assert last_reply(CountsDisposals, ask("drop", 0, 0, 2, 99), ask("view", B)) == {"result": 1}


SHELF = """
import json
from library import descend

class Shelf:
    def __init__(self, replica): pass
    def view(self):
        return descend(30)
    async def invariant(self):
        json.loads("{")
    def command(self, pick):
        return pick.one_of([])
"""
LIBRARY = """
def descend(depth):
    return descend(depth - 1) if depth else {}["book"]
"""


@pytest.fixture
def error_of(tmp_path):
    (tmp_path / "shelf.py").write_text(SHELF)
    (tmp_path / "library.py").write_text(LIBRARY)

    def run(request):
        lines = f"{json.dumps(keep(0, 'create', 0))}\n{json.dumps(request)}\n"
        output = subprocess.check_output([sys.executable, crdt_fuzz.__file__, "shelf.py", "Shelf"], input=lines, text=True, cwd=tmp_path)
        return json.loads(output.splitlines()[-1])

    return run


def test_protocol_names_the_line_of_the_class_below_a_deep_library(error_of):
    assert error_of(ask("view", A)) == {
        "error": "KeyError: 'book' (library.py:3, in descend)",
        "type": "KeyError",
        "place": {"file": "shelf.py", "line": 8, "code": "return descend(30)"},
        "cause": {"file": "library.py", "line": 3, "code": LIBRARY.splitlines()[2].strip()},
        "stack": ["library.py:3, in descend"] * 11 + ["shelf.py:8, in view"],
    }


def test_protocol_names_the_line_of_an_async_invariant(error_of):
    reply = error_of(ask("invariant", A))
    assert reply["type"] == "JSONDecodeError"
    assert reply["place"] == {"file": "shelf.py", "line": 10, "code": 'json.loads("{")'}
    assert reply["stack"][-1] == "shelf.py:10, in invariant"


def test_protocol_leaves_the_adapter_out_of_a_stack(error_of):
    assert error_of(keep(1, "command", A, [0] * 5))["stack"] == ["shelf.py:12, in command"]
