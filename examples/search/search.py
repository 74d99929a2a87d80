#!/usr/bin/env python3
"""Keeps a SQLite full-text index of a daemon's documents current, and searches it.

    python3 search.py follow --daemon http://127.0.0.1:7420 --prefix notes/
    python3 search.py search oat milk

The cursor is committed in the same transaction as the documents before it, so the
program can be killed at any moment. It takes an access token from SYNC_ACCESS_TOKEN.
"""

import argparse
import json
import os
import re
import sqlite3
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPException
from pathlib import Path
from urllib.error import HTTPError
from urllib.parse import quote, urlencode
from urllib.request import Request, urlopen

SCHEMA = """
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS progress (prefix TEXT PRIMARY KEY, cursor TEXT);
CREATE TABLE IF NOT EXISTS docs (id INTEGER PRIMARY KEY, name TEXT UNIQUE, json TEXT);
CREATE VIRTUAL TABLE IF NOT EXISTS words USING fts5 (text);
"""
WAIT_SECONDS = 25
RETRY_SECONDS = 0.5
TAG = re.compile(r"<(/?)([\w:.-]+)(?: [^<>]*)?>")


@dataclass
class Daemon:
    url: str
    token: str

    def get(self, path: str, **query: str | int) -> str:
        headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        url = f"{self.url}{path}?{urlencode(query, quote_via=quote)}"
        with urlopen(Request(url, headers=headers), timeout=2 * WAIT_SECONDS) as answer:
            body: bytes = answer.read()
        return body.decode()

    def document(self, name: str) -> str | None:
        """The document's JSON, or None if it is deleted or has no JSON form."""
        try:
            # Without `durable`, the answer could have an edit that a crash then undoes.
            return self.get(f"/v1/doc/{quote(name, safe='')}", durable="true")
        except HTTPError as error:
            if error.code in (404, 406, 410):
                return None
            raise


def strings(value: object) -> Iterator[str]:
    """All strings in a JSON value, in order."""
    stack = [value]
    while stack:
        match stack.pop():
            case str(text):
                yield text
            case dict(entries):
                stack.extend(reversed(entries.values()))
            case list(items):
                stack.extend(reversed(items))


def without_tags(xml: str) -> str:
    """The text of Yjs XML. That is not escaped, so an XML parser cannot read it."""
    closed = {name for slash, name in TAG.findall(xml) if slash}

    def replace(tag: re.Match[str]) -> str:
        if tag[2] not in closed:  # A user has typed it, as in Vec<String>.
            return tag[0]
        # Blocks and empty elements end a word, but a mark can be inside of one.
        boundary = "<" if tag[1] else "</"
        return " " if xml.startswith(boundary, tag.end()) else ""

    return TAG.sub(replace, xml)


def store(db: sqlite3.Connection, name: str, content: str | None) -> None:
    """Replaces or removes a document. Doing that twice does no harm."""
    for (row,) in db.execute("SELECT id FROM docs WHERE name = ?", [name]).fetchall():
        db.execute("DELETE FROM docs WHERE id = ?", [row])
        db.execute("DELETE FROM words WHERE rowid = ?", [row])
    if content is None:
        return
    try:
        texts = strings(json.loads(content))
        text = " ".join(map(without_tags, texts) if name.startswith("yjs/") else texts)
    except RecursionError:  # One absurdly nested document must not stop the others.
        text = content
    added = db.execute("INSERT INTO docs (name, json) VALUES (?, ?)", [name, content])
    db.execute("INSERT INTO words (rowid, text) VALUES (?, ?)", [added.lastrowid, text])


def reindex_prefix(db: sqlite3.Connection, daemon: Daemon, prefix: str) -> None:
    """Follows the deletion of a whole prefix, which may have been reused since."""
    covered = "SELECT name FROM docs WHERE substr(name, 1, length(?1)) = ?1"
    for (name,) in db.execute(covered, [prefix]).fetchall():
        store(db, name, None)
    after = ""
    while after is not None:
        page = json.loads(daemon.get("/v1/docs", prefix=prefix, after=after))
        for doc in page["docs"]:
            store(db, doc["name"], daemon.document(doc["name"]))
        after = page["next"]


def index_page(db: sqlite3.Connection, daemon: Daemon, prefix: str) -> None:
    """Waits for the next page of changes, and commits it together with its cursor."""
    saved = db.execute("SELECT cursor FROM progress WHERE prefix = ?", [prefix])
    (cursor,) = saved.fetchone() or [""]
    wait = WAIT_SECONDS if cursor else 0
    page = json.loads(
        daemon.get("/v1/changes", prefix=prefix, cursor=cursor, wait=wait)
    )
    with db:
        if not cursor:  # The feed starts at the beginning, so the index does too.
            for table in ("progress", "docs", "words"):
                db.execute(f"DELETE FROM {table}")
        for change in page["changes"]:
            name, is_deleted = change["doc"], change["change"] == "deleted"
            if change["kind"] == "prefix":
                # The deleted prefix can be wider than the one that is indexed.
                reindex_prefix(db, daemon, max(name, prefix, key=len))
            else:
                store(db, name, None if is_deleted else daemon.document(name))
        db.execute("REPLACE INTO progress VALUES (?, ?)", [prefix, page["cursor"]])


def follow(db: sqlite3.Connection, daemon: Daemon, prefix: str) -> None:
    while True:
        try:
            index_page(db, daemon, prefix)
            continue
        except HTTPError as error:
            if error.code == HTTPStatus.GONE:
                print("the cursor is unknown; rebuilding the index", file=sys.stderr)
                with db:
                    db.execute("DELETE FROM progress")
                continue
            if error.code < 500 and error.code != HTTPStatus.TOO_MANY_REQUESTS:
                sys.exit(f"{error}: {printable(error.read().decode().strip())}")
            print(f"{error}; trying again", file=sys.stderr)
        except (OSError, HTTPException) as error:
            print(f"cannot reach the daemon: {error}; trying again", file=sys.stderr)
        time.sleep(RETRY_SECONDS)


def search(db: sqlite3.Connection, text: str) -> None:
    """Prints the best documents that have all the words."""
    # In quotes, words such as AND, c++ or title: are not FTS5 syntax.
    query = " ".join('"' + word.replace('"', '""') + '"' for word in text.split())
    found = db.execute(
        "SELECT name, snippet(words, 0, '[', ']', '...', 12) FROM words"
        " JOIN docs ON id = words.rowid WHERE words MATCH ? ORDER BY rank LIMIT 20",
        [query or '""'],
    )
    for name, snippet in found:
        print(f"{printable(name)}\t{printable(snippet)}")


def printable(text: str) -> str:
    """Keeps users' text from controlling the terminal."""
    return "".join(c if c.isprintable() else " " for c in text)


def main() -> None:
    parser = argparse.ArgumentParser(
        description="A search index of a daemon's documents"
    )
    parser.add_argument(
        "--index", type=Path, default="search.db", help="the SQLite file"
    )
    commands = parser.add_subparsers(dest="command", required=True)
    follower = commands.add_parser("follow", help="keep the index current")
    follower.add_argument("--daemon", default="http://127.0.0.1:7420", metavar="URL")
    follower.add_argument("--prefix", default="", help="index only these documents")
    searcher = commands.add_parser("search", help="find documents with all these words")
    searcher.add_argument("words", nargs="+")
    args = parser.parse_args()

    if args.command == "search" and not args.index.exists():
        parser.error(f"there is no index at {args.index}; run `follow` first")
    with closing(sqlite3.connect(args.index)) as db:
        db.executescript(SCHEMA)
        if args.command == "search":
            search(db, " ".join(args.words))
            return
        url = args.daemon.strip().rstrip("/")
        url = url.replace("ws", "http", 1) if url.startswith(("ws:", "wss:")) else url
        token = os.environ.get("SYNC_ACCESS_TOKEN", "").strip()
        follow(db, Daemon(url if "://" in url else f"http://{url}", token), args.prefix)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
