"""Types for the tests of `crdt-fuzz external`. Those that are wrong say how."""

import os
import subprocess
import time
from pathlib import Path

from crdt_fuzz import reach


class Counter:
    """Has states, deltas, operations, a specification and backups."""

    def __init__(self, replica):
        self.replica = replica
        self.counts = {}

    def command(self, pick):
        return 1 + pick.below(3)

    def edit(self, now, amount):
        self.effect(self.prepare(now, amount))

    def merge(self, other):
        Counter.effect(self, other.counts)

    def view(self):
        return sum(self.counts.values())

    def version(self):
        return self.counts

    def delta_since(self, version):
        return {replica: count for replica, count in self.counts.items() if count > version.get(replica, 0)}

    def apply_delta(self, delta):
        Counter.effect(self, delta)

    def prepare(self, now, amount):
        return {self.replica: self.counts.get(self.replica, 0) + amount}

    def effect(self, op):
        for replica, count in op.items():
            if count > self.counts.get(replica, 0):
                self.counts[replica] = count

    def reborn(self, replica):
        self.replica = replica

    def invariant(self):
        assert all(count > 0 for count in self.counts.values())

    @staticmethod
    def spec(history):
        return sum(event["command"] for event in history)


class DeltaOfOwnCountOnly(Counter):
    def delta_since(self, version):
        return {replica: count for replica, count in self.counts.items() if replica == self.replica}


class OpsInAnyOrder(Counter):
    """Claims to need no causal order, but a late operation overwrites a newer count."""

    options = {"causal": False, "once": True}  # noqa: RUF012

    def effect(self, op):
        self.counts.update(op)


class KeepsItsIdAfterARestore(Counter):
    def reborn(self, replica):
        pass


class CountsOne(Counter):
    def prepare(self, now, amount):
        return super().prepare(now, 1)


class StaysBelowFive(Counter):
    def invariant(self):
        return None if self.view() < 5 else "it has reached five"


class Raises(Counter):
    def merge(self, other):
        if len(self.counts | other.counts) > 1:
            raise ValueError("two writers\n\x1b[2J")
        super().merge(other)


class Encoded(Counter):
    def encode(self):
        return bytes(byte for pair in sorted(self.counts.items()) for byte in pair)

    @classmethod
    def decode(cls, replica, data):
        counter = cls(replica)
        counter.counts = dict(zip(data[::2], data[1::2], strict=True))
        return counter


class EncodedInOrderOfArrival(Encoded):
    def encode(self):
        return bytes(byte for pair in self.counts.items() for byte in pair)


class Unreached(Counter):
    situations = ('a "large" count', "a negative count")

    def view(self):
        print("a message for debugging")
        if super().view() > 5:
            reach('a "large" count')
        return super().view()


class Sum:
    """Has operations only."""

    def __init__(self, replica):
        self.total = 0

    def command(self, pick):
        return 1 + pick.below(9)

    def prepare(self, now, amount):
        return amount

    def effect(self, amount):
        self.total += amount

    def view(self):
        return self.total


class Assignment(Sum):
    def effect(self, amount):
        self.total = amount


class Incomplete(Sum):
    effect = None


class Misspelled(Counter):
    options = {"step": 10}  # noqa: RUF012


class Crashes(Counter):
    """Starts another process, writes both ids to the file PIDS, and ends when it has to count three."""

    def edit(self, now, amount):
        if amount == 3:
            child = subprocess.Popen(["sleep", "600"])
            with Path(os.environ["PIDS"]).open("a") as file:
                file.write(f"{os.getpid()}\n{child.pid}\n")
            self.fail()
        super().edit(now, amount)

    def fail(self):
        os._exit(7)


class Hangs(Crashes):
    def fail(self):
        time.sleep(600)


class Specified(Counter):
    """Leaves the commands and the specification to the kit."""

    spec = "Grow-only counter"
    command = None


class SpecifiedCountsOne(CountsOne):
    spec = "counter"


class SpecifiedAsSet(Counter):
    spec = "add_wins_set"


class SpecifiedAsText(Counter):
    spec = "text"


class UnknownSpec(Counter):
    spec = "queue"


class SortsCharacters:
    spec = "text"

    def __init__(self, replica):
        self.characters = set()

    def edit(self, now, command):
        if command[0] == "insert":
            self.characters |= set(command[2])

    def merge(self, other):
        self.characters |= other.characters

    def view(self):
        return "".join(sorted(self.characters))
