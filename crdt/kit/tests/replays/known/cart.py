"""A cart with three faults. The files beside this one name its statements, so it is frozen with them."""

ITEMS = ["milk", "bread", "tea"]


class Cart:
    def __init__(self, replica):
        self.items = set()

    def command(self, pick):
        return pick.one_of([*ITEMS, "", "?"])

    def edit(self, now, item):
        if item == "":
            raise ValueError("the empty item")
        if item == "?":
            raise KeyError(
                f"no such item: {item}",
            )
        self.items.add(item)

    def merge(self, other):
        self.items |= other.items

    def view(self):
        return self.items

    def invariant(self):
        return len(self.items) < len(ITEMS)
