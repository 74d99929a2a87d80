"""What the client creates is private to its owner. js/tests/file-modes.test.mjs checks the other programs."""

import os

from sync_daemon import Client


def test_the_store_and_downloads_are_private_whatever_the_umask(tmp_path):
    umask = os.umask(0)
    try:
        with Client(tmp_path / "parent" / "data") as client:
            note = client.open("a", {"title": "Trip"})
            note.download(note.attach(b"<svg/>", "image/svg+xml"), tmp_path / "map.svg", timeout=60)
    finally:
        os.umask(umask)

    modes = {path: path.stat().st_mode & 0o777 for path in tmp_path.rglob("*")}
    assert {"store.redb", "map.svg"} <= {path.name for path in modes}
    assert modes == {path: 0o700 if path.is_dir() else 0o600 for path in modes}
