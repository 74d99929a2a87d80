"""The types of the app that wrote the sample."""

from dataclasses import dataclass, field
from datetime import date, datetime
from decimal import Decimal
from enum import Enum
from uuid import UUID

from sync_daemon import Attachment, Shape


class Size(Enum):
    SMALL = "small"
    LARGE = "large"


@dataclass
class Card:
    id: int
    notes: str = ""
    votes: int = 0


@dataclass
class Order:
    """A field of each kind that the Python layer converts by itself."""

    number: UUID
    placed_at: datetime = field(metadata={"key": "placedAt"})
    due: date
    price: Decimal
    size: Size
    code: bytes
    place: tuple[float, float]
    amounts: dict[int, int]


@dataclass
class Board:
    todo: list[Card] = field(default_factory=lambda: [Card(1, "milk"), Card(2, "bread"), Card(3, "tea")])
    done: list[Card] = field(default_factory=list)
    tags: set[str] = field(default_factory=set)
    order: Order | None = None
    files: list[Attachment] = field(default_factory=list)


SHAPE = Shape().text("/*/*/notes").counter("/*/*/votes").set("/tags")
