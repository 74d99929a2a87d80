"""Correct maps and registers, and maps that go wrong only for repeated, empty, zero or false values."""

import sys


class Prefs:
    spec = "map"

    def __init__(self, replica):
        self.me = replica
        self.clock = 0
        self.entries = {}

    def edit(self, now, command):
        self.clock += 1
        self.entries[command[1]] = (self.clock, self.me), list(command[2:])

    def merge(self, other):
        self.clock = max(self.clock, other.clock)
        for key, theirs in other.entries.items():
            if key not in self.entries or self.prefers(theirs, self.entries[key]):
                self.entries[key] = theirs

    def prefers(self, theirs, mine):
        return theirs[0] > mine[0]

    def shows(self, value):
        return True

    def view(self):
        return {key: held[0] for key, (_, held) in self.entries.items() if held and self.shows(held[0])}


class KeepsTheStampOfAnEqualValue(Prefs):
    def prefers(self, theirs, mine):
        is_equal = mine[1] and mine[1] == theirs[1]
        return not is_equal and super().prefers(theirs, mine)


class HidesZero(Prefs):
    def shows(self, value):
        return repr(value) != "0"


class HidesEmpty(Prefs):
    def shows(self, value):
        return value != ""


class HidesFalse(Prefs):
    def shows(self, value):
        return value is not False


class RefusesStrings(Prefs):
    def edit(self, now, command):
        super().edit(now, [*command[:2], *map(self.integer, command[2:])])

    def integer(self, value):
        return int(value)


class ExitsOnStrings(RefusesStrings):
    def integer(self, value):
        return value if type(value) is int else sys.exit(1)


class LosesStrings(Prefs):
    def shows(self, value):
        return not isinstance(value, str)


class SubtractsOnOverwrite(Prefs):
    def edit(self, now, command):
        old = self.view().get(command[1])
        if old is not None and command[0] == "set":
            _ = command[2] - old
        super().edit(now, command)


class BreaksTiesByValue(Prefs):
    def edit(self, now, command):
        self.clock += 1
        rank = command[2] if command[0] == "set" else -1
        self.entries[command[1]] = (self.clock, rank), list(command[2:])


class RefusesStringsAndHidesZero(RefusesStrings, HidesZero):
    pass


class IntegerRegister(RefusesStrings):
    spec = "lww-register"

    def edit(self, now, command):
        super().edit(now, ["set", "only", command])

    def view(self):
        return super().view().get("only")
