"""Types with several faults at once, and apps that have a server or repair their data."""

import os
from typing import ClassVar

TAGS = ["red", "green", "blue", "grey", "pink"]


class Tags:
    """A grow-only set. The variable FAULTS names those of its faults that are on."""

    faults = os.environ.get("FAULTS", "").split(",")
    commands = (*TAGS, "empty", "long")

    def __init__(self, replica):
        self.tags = set()

    def command(self, pick):
        return pick.one_of(self.commands)

    def edit(self, now, tag):
        if tag == "empty" and "empty" in self.faults:
            raise ValueError("the empty tag")
        if tag == "long" and "long" in self.faults:
            raise ValueError(
                f"a long tag after {len(self.tags)} others",
            )
        self.tags.add(tag)

    def merge(self, other):
        if len(other.tags) == 4 and len(self.tags) == 3 and "buffer" in self.faults:
            raise MemoryError("the buffer")
        lost = set()
        if "loses-red" in self.faults:
            lost.add("red")
        if "loses-pink" in self.faults and len(other.tags) > 3:
            lost.add("pink")
        self.tags |= other.tags - lost

    def view(self):
        return self.tags

    def invariant(self):
        return "full" not in self.faults or self.tags != set(TAGS)


class OldTags(Tags):
    faults = ("loses-red",)


class BrokenTags(Tags):
    def view(self):
        raise ImportError("the old library is missing")


class OnlyEmpty(Tags):
    commands = ("empty",)


class MoreCommands(Tags):
    commands = ("new", "newer", *Tags.commands, "newest")


class FewerCommands(Tags):
    commands = TAGS


class Rows:
    """Last-writer-wins rows, which clients exchange only with the server."""

    options: ClassVar = {"topology": "star", "replicas": [3, 5]}

    def __init__(self, replica):
        self.replica = replica
        self.rows = {}

    def command(self, pick):
        return pick.one_of("xy"), pick.below(3)

    def edit(self, now, command):
        self.write(*command)

    def write(self, key, value):
        time = max((row[0] for row in self.rows.values()), default=0)
        self.rows[key] = (time + 1, self.replica, value)

    def merge(self, other):
        assert (self.replica == 0) != (other.replica == 0), "clients cannot reach each other"
        self.take(other)

    def take(self, other):
        for key, row in other.rows.items():
            self.rows[key] = max(row, self.rows.get(key, row))

    def view(self):
        return {key: row[2] for key, row in self.rows.items()}


class ServerKeepsItsRows(Rows):
    def take(self, other):
        kept = {key: row for key, row in self.rows.items() if self.replica == 0 and row[1] != 0}
        super().take(other)
        self.rows.update(kept)


class Repairs(Rows):
    """Only one of x and y may be positive."""

    options: ClassVar = {"repairs": True}

    def edit(self, now, command):
        self.write(*command)
        self.repair()

    def merge(self, other):
        self.take(other)
        self.repair()

    def repair(self):
        if not self.invariant():
            self.write("y", -self.replica)

    def invariant(self):
        return min(self.view().get(key, 0) for key in "xy") <= 0


class Undeclared(Repairs):
    options: ClassVar = {"thorough": True}


class RepairsForEver(Repairs):
    def repair(self):
        if self.rows and self.view().get("z", (None, 0))[0] != self.replica:
            self.write("z", (self.replica, self.view().get("z", (None, 0))[1] + 1))

    def invariant(self):
        return True


class RepairsOnlyItself(Repairs):
    def repair(self):
        if not self.invariant():
            self.rows["y"] = (*self.rows["y"][:2], -self.replica)

    def take(self, other):
        for key, row in other.rows.items():
            if key not in self.rows or row[:2] > self.rows[key][:2]:
                self.rows[key] = row
