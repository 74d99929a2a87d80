"""A shopping cart in which an addition wins over a concurrent removal: once with a bug, and once without."""

from __future__ import annotations

from crdt_fuzz import Pick, reach

Command = tuple[str, str]


def pick_command(pick: Pick) -> Command:
    return pick.one_of(["add", "remove"]), pick.one_of(["milk", "eggs", "tea"])


class WrongCart:
    """Keeps no tombstones, so a merge brings removed items back."""

    def __init__(self, replica: int) -> None:
        self.items: set[str] = set()

    def command(self, pick: Pick) -> Command:
        return pick_command(pick)

    def edit(self, now: int, command: Command) -> None:
        action, item = command
        if action == "add":
            self.items.add(item)
        else:
            self.items.discard(item)

    def merge(self, other: WrongCart) -> None:
        self.items |= other.items

    def view(self) -> set[str]:
        return self.items


class Cart:
    """Gives each addition a unique tag, and remembers the tags that were removed."""

    situations = ("an addition survived a concurrent removal",)

    def __init__(self, replica: int) -> None:
        self.replica = replica
        self.added: set[tuple[str, int, int]] = set()
        self.removed: set[tuple[str, int, int]] = set()

    def command(self, pick: Pick) -> Command:
        return pick_command(pick)

    def edit(self, now: int, command: Command) -> None:
        action, item = command
        if action == "add":
            self.added.add((item, self.replica, len(self.added)))
        else:
            self.removed |= {tag for tag in self.added if tag[0] == item}

    def merge(self, other: Cart) -> None:
        newly_removed = {item for item, _, _ in other.removed - self.removed}
        if any(item in newly_removed for item, _, _ in self.added - other.added - self.removed):
            reach("an addition survived a concurrent removal")
        self.added |= other.added
        self.removed |= other.removed

    def view(self) -> set[str]:
        return {item for item, _, _ in self.added - self.removed}
