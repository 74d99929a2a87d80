"""How Python's types are written and read."""

import logging
import math
import random
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from typing import Any, Literal, NamedTuple, NewType, NotRequired, TypedDict
from uuid import UUID

import pytest

from sync_daemon import Client, InvalidError, Shape


class Color(Enum):
    RED = "red"
    BLUE = "blue"


@dataclass(frozen=True)
class Note:
    type: Literal["note"]
    body: str


@dataclass(frozen=True)
class Poll:
    type: Literal["poll"]
    options: tuple[str, ...]


@dataclass
class Node:
    id: UUID
    children: "list[Node]" = field(default_factory=list)


class Size(NamedTuple):
    width: int
    height: int = 0


class Options(TypedDict):
    size: Size
    label: NotRequired[str]


Email = NewType("Email", str)


@dataclass
class Everything:
    count: int = 0
    ratio: float = 0.0
    data: bytes = b""
    day: date | None = None
    due: datetime | None = field(default=None, metadata={"key": "dueAt"})
    color: Color = Color.RED
    email: Email = Email("")
    point: tuple[int, float] = (0, 0.0)
    tags: frozenset[str] = frozenset()
    blocks: list[Note | Poll] = field(default_factory=list)
    by_name: dict[str, int] = field(default_factory=dict)
    tree: Node | None = None
    extra: Any = None
    price: Decimal = Decimal(0)
    moment: date | datetime | None = None
    options: Options | None = None
    by_key: dict[int | Color | UUID, bool] = field(default_factory=dict)


SHAPE = Shape().set("/tags").tag("/blocks/*", "type")
STRINGS = ["", "a", "00", "NaN", "$bytes", "$$bytes", "$float", "a/b~", "\0", "\r\n", "🦊", "\ufeff"]
FLOATS = [0.0, 2.0, 0.1, 1e19, 5e-324, math.inf, -math.inf]
INTEGERS = [0, -1, 2**53 + 1, 2**63 - 1, -(2**63)]


@pytest.fixture
def client(tmp_path):
    with Client(tmp_path) as client:
        yield client


def untyped(rng, depth=3):
    kind = rng.randrange(4 if depth else 1)
    if kind == 1:
        return [untyped(rng, depth - 1) for _ in range(rng.randrange(3))]
    if kind > 1:
        return {rng.choice(STRINGS): untyped(rng, depth - 1) for _ in range(rng.randrange(3))}
    return rng.choice([None, True, rng.randbytes(2), *STRINGS, *FLOATS, *INTEGERS])


def tree(rng, depth=3):
    return Node(UUID(int=rng.getrandbits(128)), [tree(rng, depth - 1) for _ in range(rng.randrange(depth))])


def everything(rng):
    zone = timezone(timedelta(hours=rng.randrange(-11, 12)))
    return Everything(
        count=rng.choice(INTEGERS),
        ratio=rng.choice(FLOATS),
        data=rng.randbytes(rng.randrange(3)),
        day=rng.choice([None, date(rng.randrange(1, 9999), 2, 28)]),
        due=rng.choice([None, datetime(rng.randrange(2, 9999), 1, 1, microsecond=7000, tzinfo=zone)]),
        color=rng.choice(list(Color)),
        email=Email(rng.choice(STRINGS)),
        point=(rng.choice(INTEGERS), rng.choice(FLOATS)),
        tags=frozenset(rng.sample(STRINGS, rng.randrange(3))),
        blocks=rng.choices([Note("note", rng.choice(STRINGS)), Poll("poll", ()), Poll("poll", ("a", "b"))], k=rng.randrange(4)),
        by_name={rng.choice(STRINGS): 1 for _ in range(rng.randrange(3))},
        tree=rng.choice([None, tree(rng)]),
        extra=untyped(rng),
        price=Decimal(rng.randrange(999)) / 100,
        moment=rng.choice([None, date(2030, 1, 31), datetime(2030, 1, 31, 12, tzinfo=zone)]),
        options=rng.choice([None, {"size": Size(1)}, {"size": Size(2, 3), "label": "a"}]),
        by_key={rng.choice([*INTEGERS, *Color, UUID(int=7)]): True for _ in range(rng.randrange(3))},
    )


def test_whatever_is_written_over_any_value_reads_back(client):
    document = client.open("a", Everything(), SHAPE)
    for seed in range(300):
        value = everything(random.Random(seed))
        document.update(lambda _, value=value: value)
        assert document.get() == value, f"seed {seed}"


@pytest.mark.parametrize(
    ("name", "value", "message"),
    [
        ("count", "3", "expected an int, but found '3' at /count"),
        ("count", True, "expected an int"),
        ("count", 2**63, "/count"),
        ("count", None, "expected an int"),
        ("ratio", 10**400, "expected a float"),
        ("due", datetime(2030, 1, 31), "with a time zone"),
        ("day", datetime(2030, 1, 31, tzinfo=UTC), "expected a date"),
        ("color", "green", "/color"),
        ("email", "\ud83d", "surrogate"),
        ("blocks", [{"type": "note"}], "/blocks/0"),
        ("by_name", {1: 1}, "expected a str"),
        ("extra", object(), "/extra"),
        ("options", {"size": Size(1), "typo": 1}, "only the keys"),
        ("tree", make_dataclass("Leaf", [("weight", int, 1)], bases=(Node,))(UUID(int=1)), "exactly a Node"),
    ],
)
def test_a_value_that_does_not_fit_writes_nothing(client, name, value, message):
    document = client.open("a", Everything(), SHAPE)
    with pytest.raises(InvalidError, match=message), document.edit() as draft:
        draft.data = b"never written"
        setattr(draft, name, value)
    assert document.get() == Everything()


def test_a_value_that_contains_itself_is_refused(client):
    document = client.open("a", {"list": []})
    with pytest.raises(InvalidError, match="contains itself"), document.edit() as draft:
        draft["list"].append(draft)


def test_a_type_that_no_document_can_hold_is_named(client):
    @dataclass
    class Odd:
        number: complex = 0j

    with pytest.raises(TypeError, match="complex"):
        client.open("a", Odd())


def test_a_function_that_returns_nothing_does_not_erase_the_document(client):
    document = client.open("a", {"title": "Trip"})
    with pytest.raises(InvalidError, match="found None"):
        document.update(lambda value: value.update(title="x"))
    assert document.get() == {"title": "Trip"}


def test_unfit_elements_of_any_kind_are_hidden_reported_and_kept(client, caplog):
    @dataclass
    class Narrow:
        numbers: list[int] = field(default_factory=list)
        colors: set[Color] = field(default_factory=set)
        by_name: dict[str, int] = field(default_factory=dict)

    shape = Shape().set("/colors")
    wide, narrow = client.open("a", {}, shape), client.open("a", Narrow(), shape)
    wide.update(lambda _: {"numbers": [1, "two", 3], "colors": ["green", "red"], "by_name": {"a": 1, "b": "two"}})
    with caplog.at_level(logging.WARNING):
        assert narrow.get() == Narrow([1, 3], {Color.RED}, {"a": 1})
    assert "the first of 3: expected an int" in caplog.text
    assert [hidden.value for hidden in narrow.hidden()] == ["two", "green", "two"]

    narrow.update(lambda _: Narrow([1], {Color.BLUE}, {}))
    assert wide.get() == {"numbers": [1, "two"], "colors": ["blue", "green"], "by_name": {"b": "two"}}


def test_an_unfit_field_outside_a_collection_reads_as_its_default_and_is_kept(client):
    @dataclass
    class Settings:
        header: Note | Poll | None
        color: Color = Color.RED
        zoom: int = 1

    wide, narrow = client.open("a", {}), client.open("a", Settings(None))
    wide.update(lambda _: {"header": {"type": "video"}, "color": "green", "zoom": 1})
    assert narrow.get() == Settings(None)
    assert [hidden.value for hidden in narrow.hidden()] == [{"type": "video"}, "green"]
    with narrow.edit() as draft:
        draft.zoom = 2
    assert wide.get() == {"header": {"type": "video"}, "color": "green", "zoom": 2}


def test_a_change_inside_a_default_struct_leaves_it_readable(client):
    @dataclass
    class Window:
        size: Size = field(default_factory=lambda: Size(640, 480))

    client.open("a", {"windows": [{"id": "w"}]}).close()
    window = client.open("a", {}).record(Window, "w")
    window.update(lambda old: Window(old.size._replace(height=100)))
    assert window.get() == Window(Size(640, 100))


def test_a_record_is_found_whichever_case_its_uuid_was_written_in(client):
    @dataclass
    class Card:
        id: UUID
        title: str

    written = "6F9619FF-8B86-4011-B42D-00C04FC964FF"
    cards = client.open("a", {})
    cards.update(lambda _: {"cards": [{"id": written, "title": "Tent"}]})
    card = cards.record(Card, UUID(written))
    with card.edit() as draft:
        draft.title = "Big tent"
    assert card.get() == Card(UUID(written), "Big tent")
    assert cards.get() == {"cards": [{"id": written, "title": "Big tent"}]}
