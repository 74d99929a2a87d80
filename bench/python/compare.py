"""Compares the Python client with pycrdt and Loro on a board of 1,000 cards. ../../docs/benchmarks.md has the results."""

import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from typing import Any

import loro
import pycrdt
from sync_daemon import Client, Shape

RUNS = 9
EDITED = 500

# Each workload of a library does one step, and gets the step's number.
Workloads = dict[str, Callable[[int], object]]

KEY = "Type a key"
FIELD = "Change a field of one card"
APPEND = "Append a card"
READ = "Read 1,000 cards as dicts"
READ_TYPED = "Read them as dataclasses"
WHOLE = "Change a field through the whole board"
STEPS = {KEY: 1000, FIELD: 1000, READ: 20, READ_TYPED: 20, WHOLE: 10, APPEND: 200}


@dataclass
class Card:
    id: str
    title: str
    notes: str
    rank: int
    done: bool


@dataclass
class Board:
    cards: list[Card] = field(default_factory=list)


def new_card(number: int) -> Card:
    return Card(f"card-{number}", f"Title of card {number}", f"Some notes on card {number}.", number, number % 2 == 0)


CARDS = [new_card(-number) for number in range(1, 1001)]


def ours(client: Client) -> Workloads:
    board = client.create("board", Board(CARDS), Board(), Shape().text("/cards/*/notes"))
    untyped = board.at("", dict)
    cards = board.at("/cards", list[Card])
    card = board.record(Card, CARDS[EDITED].id)
    notes = card.field("/notes")

    def change_field(step: int) -> None:
        with card.edit() as draft:
            draft.rank = step

    def change_through_board(step: int) -> None:
        with board.edit() as draft:
            draft.cards[EDITED].rank = step

    return {
        KEY: lambda step: notes.replace(step, step, "x"),
        FIELD: change_field,
        READ: lambda _: untyped.get(),
        READ_TYPED: lambda _: board.get(),
        WHOLE: change_through_board,
        APPEND: lambda step: cards.append(new_card(step)),
    }


def with_pycrdt() -> Workloads:
    doc: pycrdt.Doc[Any] = pycrdt.Doc()
    cards = doc.get("cards", type=pycrdt.Array)

    def append(source: Card) -> None:
        cards.append(pycrdt.Map({**asdict(source), "notes": pycrdt.Text(source.notes)}))

    with doc.transaction():
        for source in CARDS:
            append(source)
    # An app that stores or syncs needs the bytes of each edit.
    updates: list[bytes] = []
    doc.observe(lambda event: updates.append(event.update))
    card = cards[EDITED]
    notes = card["notes"]
    return {
        KEY: lambda step: notes.insert(step, "x"),
        FIELD: lambda step: card.__setitem__("rank", step),
        READ: lambda _: cards.to_py(),
        READ_TYPED: lambda _: [Card(**entries) for entries in cards.to_py() or []],
        APPEND: lambda step: append(new_card(step)),
    }


def with_loro() -> Workloads:
    doc = loro.LoroDoc()
    cards = doc.get_movable_list("cards")

    def append(source: Card) -> tuple[Any, Any]:
        record: Any = cards.push_container(loro.LoroMap())
        for key, value in asdict(source).items():
            if key != "notes":
                record.insert(key, value)
        text = record.insert_container("notes", loro.LoroText())
        text.insert(0, source.notes)
        doc.commit()
        return record, text

    card, notes = [append(source) for source in CARDS][EDITED]
    updates: list[bytes] = []

    def keep(update: bytes) -> bool:
        updates.append(update)
        return True

    def type_key(step: int) -> None:
        notes.insert(step, "x")
        doc.commit()

    def change_field(step: int) -> None:
        card.insert("rank", step)
        doc.commit()

    def read(_: int) -> Any:
        return cards.get_deep_value()

    doc.subscribe_local_update(keep).detach()
    return {
        KEY: type_key,
        FIELD: change_field,
        READ: read,
        READ_TYPED: lambda step: [Card(**entries) for entries in read(step)],
        APPEND: lambda step: append(new_card(step)),
    }


def microseconds(workload: Callable[[int], object], steps: int) -> float:
    """The processor time of all threads for one step. That includes what the client saves in the background."""
    start = time.process_time()
    for step in range(steps):
        workload(step)
    time.sleep(0.1)
    return (time.process_time() - start) / steps * 1e6


def main() -> None:
    times: dict[tuple[str, int], list[float]] = defaultdict(list)
    # Each run has new documents and all workloads, so that a slow minute of the machine hits all alike.
    for _ in range(RUNS):
        with tempfile.TemporaryDirectory() as directory, Client(directory) as client:
            for column, library in enumerate([ours(client), with_pycrdt(), with_loro()]):
                for name, workload in library.items():
                    times[name, column].append(microseconds(workload, STEPS[name]))

    print("| Processor time, µs | This package | pycrdt | Loro |")
    for name in STEPS:
        cells = [f"{min(times[name, column]):,.0f}" if times[name, column] else "–" for column in range(3)]
        print(f"| {name} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
