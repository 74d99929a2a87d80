"""Adds a card to a shared board, and prints the board. Run it with a directory, a daemon's address and a title."""

import sys
from dataclasses import dataclass, field
from uuid import uuid4

from sync_daemon import Client, Shape


@dataclass
class Card:
    id: str
    title: str
    notes: str = ""


@dataclass
class Board:
    cards: list[Card] = field(default_factory=list)


directory, server, title = sys.argv[1:]
with Client(directory, server) as client:
    board = client.open("boards/team", Board(), Shape().text("/cards/*/notes"))
    with board.edit() as draft:
        draft.cards.append(Card(id=str(uuid4()), title=title))
    try:
        board.wait_synced(timeout=5)
    except TimeoutError:
        print("Offline. The card is saved, and will be sent by a later run.")
    for card in board.get().cards:
        print(card.title)
