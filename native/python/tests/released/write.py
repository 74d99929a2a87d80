"""Writes the sample with the package on PYTHONPATH and the daemon that SYNC_DAEMON names; see README.md."""

import gzip
import os
import subprocess
import time
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from tempfile import TemporaryDirectory
from uuid import UUID

from board import SHAPE, Board, Order, Size

from sync_daemon import Client

SAMPLE = Path(__file__).parent
DAEMON = os.environ["SYNC_DAEMON"]


def freeze(name, content):
    """Refuses to replace a file, which protects the sample."""
    path = SAMPLE / name
    path.parent.mkdir(exist_ok=True)
    with path.open("xb") as file:
        file.write(content)


def write(folder, server):
    with Client(folder / "device", server) as client:
        board = client.open("boards/team", Board(), SHAPE)
        sent = board.attach(b"Seat 12A", "text/plain")
        with board.edit() as draft:
            draft.done.append(draft.todo.pop(0))
            draft.todo[0].notes = "rye bread"
            draft.tags.add("food")
            draft.files.append(sent)
            draft.order = Order(
                number=UUID(int=7),
                placed_at=datetime(2026, 11, 5, 9, 30, 0, 250_000, UTC),
                due=date(2026, 12, 24),
                price=Decimal("4.50"),
                size=Size.LARGE,
                code=b"\x00\xff",
                place=(47.5, 8.0),
                amounts={1: 2},
            )
        note = client.create("notes/dropped", {"title": "Sent"}, {"title": ""})
        client.wait_synced(timeout=60)

        # Somebody deletes the note while the app has an unsent edit of it.
        client.suspend()
        note.update(lambda _: {"title": "Never sent"})
        subprocess.run([DAEMON, "delete", "notes/dropped", "--to", server], check=True)
        client.resume()
        while not client.dropped_copies():
            time.sleep(0.1)
        client.wait_synced(timeout=60)
        subprocess.run([DAEMON, "backup", folder / "backup.bin", "--to", server], check=True)

        client.suspend()
        unsent = board.attach(b"Never uploaded", "text/plain")
        with board.edit() as draft:
            del draft.todo[0]
            draft.todo[0].notes = "green tea"
            draft.todo[0].votes += 2
            draft.files.append(unsent)
        client.create("notes/unsent", {"title": "Offline"}, {"title": ""})

    for path in [folder / "backup.bin", *(folder / "device").iterdir()]:
        freeze(f"{path.relative_to(folder)}.gz", gzip.compress(path.read_bytes(), mtime=0))


with TemporaryDirectory() as name:
    command = [DAEMON, "run", "--name", "hub", "--listen", "127.0.0.1:0", "--data-dir", Path(name, "daemon")]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as daemon:
        try:
            ready = next(line for line in daemon.stdout if "ready at ws://" in line)
            write(Path(name), next(word for word in ready.split() if word.startswith("ws://")))
        finally:
            daemon.kill()
