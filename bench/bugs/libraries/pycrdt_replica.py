"""A replica of pycrdt for `crdt-fuzz external`: nested maps, arrays, rich text and XML, with undo and events.

Older releases lack parts of the API, so the class looks for them before it uses them.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import partial
from typing import Any, ClassVar, Protocol

import pycrdt
from pycrdt import Array, Doc, Map, Text

Change = tuple[str, int, int, int, int]  # verb, target, position, count, value
Command = tuple[str, str, list[Change]]  # kind, root, changes
Message = list[bytes]

VERBS = ["insert", "delete", "set", "nest", "replace"]
KINDS = [*VERBS, "transaction", "undo and redo"]
VALUES = [1.0, 2.0, "a", "", 0.0, False, None, -0.5, [3.0], {"b": 4.0}]
STRINGS = ["a", "bc", "def", "\n", "😀", "é", ""]
# One key only: yrs writes several marks in a random order, and a replica must be deterministic.
MARKS = [{"color": "red"}, {"color": "blue"}, {"color": None}]
ROOTS = {"map": "Map", "array": "Array", "text": "Text", "xml": "XmlFragment"}
TEXTS = (Text, getattr(pycrdt, "XmlText", Text))


class Pick(Protocol):
    def below(self, n: int) -> int: ...
    def one_of(self, items: Sequence[str]) -> str: ...


class Replica:
    options: ClassVar = {"causal": False}

    def __init__(self, number: int) -> None:
        self.number = number
        self.roots = {name: getattr(pycrdt, kind)() for name, kind in ROOTS.items() if hasattr(pycrdt, kind)}
        self.doc: Any = Doc(self.roots, client_id=number + 1)
        # The observers do not refer to `self`, so that a document is freed as soon as its replica is.
        updates: Message = []
        self.updates = updates
        self.mirror: dict[str, Any] = {"map": {}, "array": [], "text": []}
        self.subscriptions = [self.roots[name].observe(partial(follow, copy)) for name, copy in self.mirror.items()]
        self.subscriptions.append(self.doc.observe(lambda event: updates.append(event.update)))

    def command(self, pick: Pick) -> Command:
        def change(verb: str) -> Change:
            return verb, pick.below(12), pick.below(60), 1 + pick.below(3), pick.below(210)

        kind = pick.one_of(KINDS)
        root = pick.one_of(list(ROOTS))
        if kind in VERBS:
            return kind, root, [change(kind)]
        return kind, root, [change(pick.one_of(VERBS)) for _ in range(1 + pick.below(4))]

    def edit(self, now: int, command: Command) -> None:
        kind, root, changes = command
        if root not in self.roots:
            return
        if kind == "undo and redo":
            # yrs gives restored items their ids in a random order, so only a copy can undo.
            undo_and_redo(Replica.load(self.save()).roots[root], changes)
            return
        with self.doc.transaction():
            for change in changes:
                apply(self.roots[root], change)

    def view(self) -> dict[str, Any]:
        with self.doc.transaction():
            return {name: show(root) for name, root in self.roots.items()}

    def invariant(self) -> None:
        with self.doc.transaction():
            actual = {
                "map": {key: shallow(value) for key, value in self.roots["map"].items()},
                "array": [shallow(value) for value in self.roots["array"]],
                "text": list(str(self.roots["text"]).encode()),
            }
        assert self.mirror == actual, f"the events add up to {self.mirror}, not {actual}"

    def prepare(self, now: int, command: Command) -> Message:
        self.updates.clear()
        self.edit(now, command)
        return list(self.updates)

    def effect(self, message: Message) -> None:
        for update in message:
            self.doc.apply_update(update)

    def combine_ops(self, messages: list[Message]) -> Message:
        updates = [update for message in messages for update in message]
        return [pycrdt.merge_updates(*updates)] if hasattr(pycrdt, "merge_updates") else updates

    merge_state = apply_delta = effect
    combine_deltas = combine_ops

    def version(self) -> bytes:
        return bytes(self.doc.get_state())

    def delta_since(self, version: bytes) -> Message:
        # Some replicas answer from the stored bytes, as a server does.
        if self.number % 4 >= 2 and hasattr(pycrdt, "get_update"):
            return [pycrdt.get_update(self.doc.get_update(), version)]
        return [self.doc.get_update(version)]

    def export_state(self) -> Message:
        return [self.doc.get_update()]

    def save(self) -> tuple[int, Message]:
        return self.number, self.export_state()

    @classmethod
    def load(cls, saved: tuple[int, Message]) -> Replica:
        number, state = saved
        replica = cls(number)
        replica.merge_state(state)
        return replica


def undo_and_redo(root: Any, changes: list[Change]) -> None:
    if not hasattr(pycrdt, "UndoManager") or hasattr(root, "children"):
        return
    history = pycrdt.UndoManager(scopes=[root], capture_timeout_millis=0)
    before = show(root)
    for verb, _, at, count, value in changes:
        # Only the top level: the result of undoing edits in a restored type varies from run to run.
        with root.doc.transaction():
            apply(root, (verb, 0, at, count, value))
    after = show(root)
    for _ in changes:
        history.undo()
    assert show(root) == before, f"undo gives {show(root)}, not {before}"
    for _ in changes:
        history.redo()
    assert show(root) == after, f"redo gives {show(root)}, not {after}"


def apply(root: Any, change: Change) -> None:
    """Changes a type in `root`, and compares it with plain data changed alike."""
    verb, target, *_ = change
    types = descend(root)
    shared = types[target % len(types)]
    expected = show(shared)
    if isinstance(shared, TEXTS):
        expected = change_text(shared, expected, change)
    elif isinstance(shared, Map):
        change_field(shared, expected, change)
    elif isinstance(shared, Array):
        change_list(shared, expected, change)
    elif verb == "set" and hasattr(shared, "attributes"):
        change_field(shared.attributes, expected["attributes"], change)
    else:
        change_list(shared.children, expected["children"], change)
    assert show(shared) == expected, f"a local edit gives {show(shared)}, not {expected}"


def change_field(fields: Any, expected: dict[str, Any], change: Change) -> None:
    verb, _, at, count, value = change
    key = "xyz"[at % 3]
    if key in expected and (verb == "delete" or count == 3):
        del fields[key]
        del expected[key]
    elif isinstance(fields, Map):
        fields[key], expected[key] = create(verb, value)
    else:
        fields[key] = expected[key] = str(value)


def change_list(items: Any, expected: list[Any], change: Change) -> None:
    verb, _, at, count, value = change
    start = at % (len(expected) + 1)
    stop = min(start + count, len(expected))
    if verb in ("delete", "replace") and start < stop:
        del items[start:stop]
        del expected[start:stop]
    if verb != "delete":
        item, shown = create(verb, value) if isinstance(items, Array) else create_node(value)
        items.insert(start, item)
        expected.insert(start, shown)


def change_text(text: Any, before: str, change: Change) -> str:
    verb, _, at, count, value = change
    at %= len(before) + 1
    head, selected, tail = before[:at], before[at : at + count], before[at + count :]
    # Positions count the bytes of UTF-8.
    start = len(head.encode())
    stop = start + len(selected.encode())
    marks = MARKS[value % len(MARKS)]
    if verb == "set" and hasattr(text, "format"):
        text.format(start, stop, marks)
        return before
    if verb in ("delete", "replace"):
        del text[start:stop]
        selected = ""
    if verb == "delete":
        return head + tail
    inserted = STRINGS[value % len(STRINGS)]
    if verb == "nest" and hasattr(text, "format"):
        text.insert(start, inserted, marks)
    else:
        text.insert(start, inserted)
    return head + inserted + selected + tail


def create(verb: str, value: int) -> tuple[Any, Any]:
    """Returns a new value, and how it must show."""
    plain = VALUES[value % len(VALUES)]
    if verb != "nest":
        return plain, plain
    choices: list[tuple[Any, Any]] = [(Map, {"x": plain}), (Array, [plain]), (Text, "t")]
    kind, content = choices[value % 3]
    return kind(content), content


def create_node(value: int) -> tuple[Any, Any]:
    if value % 2:
        return pycrdt.XmlText("t"), "t"
    return pycrdt.XmlElement(f"p{value}"), {"tag": f"p{value}", "attributes": {}, "children": []}


def follow(copy: Any, event: Any) -> None:
    """Keeps a plain copy of the top level of a root."""
    if isinstance(copy, dict):
        for key, change in event.keys.items():
            if change["action"] == "delete":
                del copy[key]
            else:
                copy[key] = shallow(change["newValue"])
        return
    at = 0
    for step in event.delta:
        at += step.get("retain", 0)
        inserted = step.get("insert", [])
        items = list(inserted.encode()) if isinstance(inserted, str) else [shallow(item) for item in inserted]
        copy[at : at + step.get("delete", 0)] = items
        at += len(items)


def shallow(value: Any) -> Any:
    return type(value).__name__ if isinstance(value, (Map, Array, Text)) else value


def descend(value: Any) -> list[Any]:
    if isinstance(value, Map):
        children = [value[key] for key in sorted(value.keys())]
    elif isinstance(value, Array):
        children = list(value)
    elif hasattr(value, "children"):
        children = list(value.children)
    else:
        return [value] if isinstance(value, TEXTS) else []
    return [value, *(shared for child in children for shared in descend(child))]


def show(value: Any) -> Any:
    """Leaves out the marks of text, because yrs may delete redundant ones by itself when it receives an update."""
    if isinstance(value, TEXTS):
        return "".join(run for run, _ in value.diff()) if hasattr(value, "diff") else str(value)
    if isinstance(value, (Map, Array)):
        return json.loads(str(value))
    attributes = dict(iter(getattr(value, "attributes", ())))
    children = [show(child) for child in value.children]
    return {"tag": getattr(value, "tag", None), "attributes": attributes, "children": children}
