"""Types that keep more in memory than they save, and lists with fractional indexes."""

import uuid
from fractions import Fraction


class Log:
    """Counts the entries of each author. It holds an early one back, and neither sends nor saves it."""

    options = {"causal": False, "thorough": False}  # noqa: RUF012

    def __init__(self, replica):
        self.replica = replica
        self.entries = set()
        self.early = set()
        self.shown = None

    def command(self, pick):
        return "append"

    def edit(self, now, command):
        self.effect(self.prepare(now, command))

    def prepare(self, now, command):
        return [(self.replica, sum(author == self.replica for author, _ in self.entries))]

    def effect(self, entries):
        self.shown = None
        self.early.update(entries)
        for author, number in sorted(self.early):
            if number == 0 or (author, number - 1) in self.entries:
                self.entries.add((author, number))
        self.early -= self.entries

    def combine_ops(self, ops):
        return [entry for op in ops for entry in op]

    def export_state(self):
        return self.entries

    def merge_state(self, entries):
        self.effect(entries)

    def view(self):
        if self.shown is None:
            self.shown = sorted(self.entries)
        return self.shown

    def save(self):
        return self.replica, self.entries

    @classmethod
    def load(cls, saved):
        loaded = cls(saved[0])
        loaded.effect(saved[1])
        return loaded


class RandomAuthors(Log):
    options = {"nondeterministic": True}  # noqa: RUF012

    def __init__(self, replica):
        super().__init__(uuid.uuid4().hex)


class KeepsAStaleView(Log):
    def merge_state(self, entries):
        shown = self.shown
        super().merge_state(entries)
        self.shown = shown


class DropsEarlyOps(Log):
    def effect(self, entries):
        super().effect(entries)
        self.early.clear()


class SavesOnlyItsOwn(Log):
    def save(self):
        return self.replica, {entry for entry in self.entries if entry[0] == self.replica}


class CombinesToTheLast(Log):
    def combine_ops(self, ops):
        return ops[-1]


class IsDamagedByAnError(Log):
    is_damaged = False

    def prepare(self, now, command):
        self.is_damaged |= len(self.entries) >= 3
        assert not self.is_damaged
        return super().prepare(now, command)

    def dispose_replica(self):
        assert not self.is_damaged


class Reversed(Log):
    """Is right by itself, but disagrees with `Log`."""

    def view(self):
        return super().view()[::-1]


class Cards:
    spec = "list"

    def __init__(self, replica):
        self.values = {}
        self.deleted = set()

    def positions(self):
        return sorted(self.values.keys() - self.deleted)

    def edit(self, now, command):
        verb, index, value = command
        bounds = [0, *self.positions(), 1]
        if verb == "delete":
            self.deleted.add(bounds[index + 1])
            return
        gap = bounds[index + 1] - bounds[index]
        self.values[bounds[index] + gap * Fraction(5_000 + value, 10_007)] = value

    def merge(self, other):
        self.values |= other.values
        self.deleted |= other.deleted

    def view(self):
        return [self.values[position] for position in self.positions()]


class CardsThatMustNotInterleave(Cards):
    options = {"interleaving": False}  # noqa: RUF012


class CardsThatAppend(Cards):
    def edit(self, now, command):
        verb, index, value = command
        super().edit(now, (verb, len(self.view()) if verb == "insert" else index, value))
