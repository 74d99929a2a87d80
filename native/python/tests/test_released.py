"""The directory of a released app opens whole; see released/README.md."""

import gzip
import os
import socket
import subprocess
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from uuid import UUID

import pytest
from released.board import SHAPE, Board, Card, Order, Size

from sync_daemon import BusyError, Client

SAMPLE = Path(__file__).parent / "released"
ORDER = Order(
    number=UUID(int=7),
    placed_at=datetime(2026, 11, 5, 9, 30, 0, 250_000, UTC),
    due=date(2026, 12, 24),
    price=Decimal("4.50"),
    size=Size.LARGE,
    code=b"\x00\xff",
    place=(47.5, 8.0),
    amounts={1: 2},
)


@pytest.fixture
def sample(tmp_path):
    for packed in SAMPLE.rglob("*.gz"):
        file = tmp_path / packed.relative_to(SAMPLE).with_suffix("")
        file.parent.mkdir(exist_ok=True)
        file.write_bytes(gzip.decompress(packed.read_bytes()))
    return tmp_path


@pytest.fixture
def server(sample):
    """A daemon with the backup of the sample."""
    program, store = os.environ["SYNC_DAEMON"], ["--data-dir", sample / "daemon"]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("SYNC_")}
    subprocess.run([program, "restore", sample / "backup.bin", *store], env=environment, check=True)
    command = [program, "run", "--listen", "127.0.0.1:0", *store]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environment) as daemon:
        ready = next(line for line in daemon.stdout if "ready at ws://" in line)
        yield next(word for word in ready.split() if word.startswith("ws://"))
        daemon.kill()


@pytest.fixture
def unreachable():
    """The address of a port that this test holds, and on which nothing listens."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"ws://127.0.0.1:{held.getsockname()[1]}"


def assert_whole(client):
    assert client.list() == ["boards/team", "notes/unsent"]
    assert client.open("notes/unsent", {"title": ""}).get() == {"title": "Offline"}
    board = client.open("boards/team", Board(), SHAPE)
    value = board.get()
    assert value == Board([Card(3, "green tea", 2)], [Card(1, "milk")], {"food"}, ORDER, value.files)
    assert [board.read_attachment(file, timeout=60) for file in value.files] == [b"Seat 12A", b"Never uploaded"]
    assert [(entry.origin, entry.value) for entry in board.trash()] == [("/todo", {"id": 2, "notes": "rye bread", "votes": 0})]
    return board


def test_it_opens_offline(sample, unreachable):
    with Client(sample / "device", unreachable) as client:
        status = assert_whole(client).status
        assert (status.is_unsent, status.can_write) == (True, True)
        assert [(copy.name, copy.value) for copy in client.dropped_copies()] == [("notes/dropped", {"title": "Never sent"})]


def test_it_belongs_to_the_first_user_who_opens_it(sample, unreachable):
    with Client(sample / "device", unreachable, user="ada") as client:
        assert_whole(client)
    with Client(sample / "device", unreachable, user="bob") as client:
        assert (client.list(), client.dropped_copies()) == ([], [])
        client.log_out()
    with Client(sample / "device", unreachable, user="ada") as client:
        with pytest.raises(BusyError, match="boards/team, notes/dropped, notes/unsent"):
            client.log_out()
        assert_whole(client)


def test_it_sends_what_was_unsent(sample, server):
    with Client(sample / "device", server) as client:
        client.wait_synced(timeout=60)

    with Client(sample / "new-device", server) as client:
        # This device gives the board its initial cards before it has synced, and they must still appear once.
        client.suspend()
        client.open("boards/team", Board(), SHAPE)
        client.subscribe("")
        client.resume()
        client.wait_synced(timeout=60)
        assert_whole(client)
