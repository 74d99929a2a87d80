"""The app that the scenarios in ../../tests drive. It reads one command from each line, and answers with one line."""

import asyncio
import json
import math
import sys
import time
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from enum import Enum
from pathlib import Path

import sync_daemon
from sync_daemon import AsyncClient, Attachment, BusyError, Shape


class State(Enum):
    OPEN = "open"
    DONE = "done"


@dataclass
class Card:
    id: str
    title: str = ""
    notes: str = ""
    votes: int = 0
    state: State = State.OPEN
    pinned: bool = False
    photo: Attachment | None = None


@dataclass
class Sample:
    nothing: str | None
    when: datetime
    bytes: bytes
    whole: float
    infinite: float
    big: int
    emoji: str
    like_tag: dict[str, str] = field(metadata={"key": "likeTag"})


@dataclass
class Board:
    title: str = ""
    clicks: int = 0
    todo: list[Card] = field(default_factory=list)
    done: list[Card] = field(default_factory=list)
    tags: set[str] = field(default_factory=set)
    sample: Sample | None = None


@dataclass
class User:
    name: str
    cursor: str | None = None


SHAPE = Shape().text("/todo/*/notes").text("/done/*/notes").counter("/todo/*/votes").counter("/done/*/votes").set("/tags")
SHAPE = SHAPE.counter("/todo/*/stock")

SAMPLE = Sample(
    nothing=None,
    when=datetime(2030, 1, 31, 12, 30, 0, 250_000, UTC),
    bytes=b"\x00\x01\xff",
    whole=2.0,
    infinite=-math.inf,
    big=2**53 + 1,
    emoji="\U0001f469\u200d\U0001f469\u200d\U0001f467 e\u0301",
    like_tag={"$bytes": "00"},
)

ERRORS = {
    sync_daemon.InvalidError: "invalid",
    sync_daemon.NotFoundError: "notFound",
    sync_daemon.DeletedError: "deleted",
    sync_daemon.ExistsError: "exists",
    sync_daemon.BusyError: "busy",
    sync_daemon.RefusedError: "refused",
    sync_daemon.StorageError: "storage",
    sync_daemon.ClosedError: "closed",
}


class OwnError(Exception):
    pass


def card_in(cards, id):
    return next(card for card in cards if card.id == id)


def status_json(status):
    return {
        "isStored": status.is_stored,
        "isUnsent": status.is_unsent,
        "isSynced": status.is_synced,
        "isDeleted": status.is_deleted,
        "needsToken": status.needs_token,
        "canWrite": status.can_write,
        "refusal": status.refusal,
    }


class App:
    """Each method is a command, and gets its arguments in order."""

    # The client.

    async def start(self, directory, server, token_file, authority_file, user):
        async def fetch_token():
            return Path(token_file).read_text()

        authority = Path(authority_file).read_bytes() if authority_file else None
        token = fetch_token if token_file else None
        self.client = await AsyncClient(directory, server, token=token, authority=authority, user=user).start()

    async def startSecond(self, directory):
        async with AsyncClient(directory):
            pass

    async def close(self):
        await self.client.close()

    async def logOut(self, force):
        await self.client.log_out(force=force)

    async def suspend(self):
        await self.client.suspend()

    async def resume(self):
        self.client.resume()

    async def clientStatus(self):
        status = await self.client.status()
        return {"isConnected": status.is_connected, "unsentEdits": status.unsent_edits, "error": status.error}

    async def subscribe(self, prefix):
        await self.client.subscribe(prefix)
        await self.client.wait_synced()

    async def list(self, prefix):
        return await self.client.list(prefix)

    async def delete(self, name):
        return await self.client.delete(name)

    async def reuseName(self, name):
        return await self.client.reuse_name(name)

    async def forget(self, name):
        await self.client.forget(name)

    async def takeDroppedCopies(self):
        """Discards the dropped copies, and returns their names and titles."""
        taken = []
        for copy in await self.client.dropped_copies():
            taken.append({"name": copy.name, "title": copy.value["title"]})
            await self.client.discard_dropped_copy(copy)
        return taken

    # The document.

    async def open(self, name):
        self.board = await self.client.open(name, Board(), SHAPE)

    async def create(self, name, title):
        self.board = await self.client.create(name, Board(title=title), Board(), SHAPE)

    async def openWithText(self, name, pattern):
        await self.client.open(name, Board(), Shape().text(pattern))

    async def closeDocument(self):
        self.board.close()

    async def status(self):
        return status_json(self.board.status)

    async def waitStatus(self, key, value):
        async for status in self.board.statuses():
            if status_json(status)[key] == value:
                return

    async def waitStored(self):
        await self.board.wait_stored()

    async def waitSynced(self):
        await self.board.wait_synced()

    async def cancelWaits(self):
        """Cancels a wait for the daemon and a wait in a stream, and counts those that ended as cancelled."""

        async def follow():
            async for _ in self.board.values():
                pass

        tasks = [asyncio.create_task(self.board.wait_synced()), asyncio.create_task(follow())]
        await asyncio.sleep(0.1)
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        return sum(task.cancelled() for task in tasks)

    async def cancelCreate(self, name, title):
        task = asyncio.create_task(self.client.create(name, Board(title=title, clicks=1), Board(), SHAPE))
        await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task])

    # Reading.

    async def get(self):
        def cards(column):
            return [{"id": c.id, "title": c.title, "notes": c.notes, "votes": c.votes, "pinned": c.pinned} for c in column]

        board = self.board.get()
        lists = {"todo": cards(board.todo), "done": cards(board.done), "tags": sorted(board.tags)}
        return {"title": board.title, "clicks": board.clicks, **lists}

    async def getString(self, path):
        return self.board.at(path, str).get()

    async def hidden(self):
        return len(self.board.hidden())

    async def hasSample(self):
        return self.board.get().sample == SAMPLE

    async def watchTitles(self):
        """Follows the title. From inside its loop, it answers `ping` with `pong`, and closes the document at `close`."""
        self.titles, self.has_ended = [], False

        async def follow():
            async for title in self.board.at("/title", str).values():
                self.titles.append(title)
                if title == "ping":
                    await self.setTitle("pong")
                if title == "close":
                    self.board.close()
            self.has_ended = True

        self.follower = asyncio.create_task(follow())

    async def seenTitles(self):
        return {"titles": self.titles, "hasEnded": self.has_ended}

    # Updates.

    async def setTitle(self, title):
        self.board.update(lambda board: replace(board, title=title))

    async def setTitleWithoutUndo(self, title):
        self.board.at("/title", str).update(lambda _: title, undoable=False)

    async def setLoneSurrogate(self):
        await self.setTitle("\ud83d")

    async def writeSample(self):
        with self.board.edit() as board:
            board.sample = SAMPLE

    async def tag(self, tag):
        with self.board.edit() as board:
            board.tags.add(tag)

    async def add(self, id, notes):
        with self.board.edit() as board:
            board.todo.append(Card(id, notes=notes))

    async def append(self, id):
        self.board.at("/todo", list[Card]).append(Card(id))

    async def addToStock(self, id, amount):
        """No card has this key at first."""
        stock = self.board.record(Card, id).at("/stock", int, default=10)
        stock.update(lambda count: count + amount)
        return stock.get()

    async def addMany(self, count):
        with self.board.edit() as board:
            board.todo.extend(Card(f"c{index}") for index in range(count))

    async def finish(self, id):
        with self.board.edit() as board:
            card = card_in(board.todo, id)
            board.todo.remove(card)
            board.done.append(card)

    async def remove(self, id):
        with self.board.edit() as board:
            board.todo.remove(card_in(board.todo, id))

    async def rename(self, id, title):
        with self.board.record(Card, id).edit() as card:
            card.title = title

    async def vote(self, id):
        with self.board.record(Card, id).edit() as card:
            card.votes += 1

    async def voteSlowly(self, id, milliseconds):
        """Votes in an update of the whole board that takes this long, and returns how often its closure has run."""
        runs = 0

        def vote(board):
            nonlocal runs
            runs += 1
            time.sleep(milliseconds / 1000)
            card_in(board.todo, id).votes += 1
            return board

        self.board.update(vote)
        return runs

    async def click(self, threads, times):
        def click():
            for _ in range(times):
                with self.board.edit() as board:
                    board.clicks += 1

        await asyncio.gather(*(asyncio.to_thread(click) for _ in range(threads)))

    async def failInUpdate(self):
        """Changes the title and throws. Returns whether the app's own error has come out."""
        try:
            with self.board.edit() as board:
                board.title = "never written"
                raise OwnError
        except OwnError:
            return True

    async def reenter(self):
        """Reads, updates and closes from inside an update. Returns what it has read, and whether the inner update was busy."""
        with self.board.edit() as board:
            board.title = "outer"
            read, was_busy = self.board.get().title, False
            try:
                await self.setTitle("inner")
            except BusyError:
                was_busy = True
            self.board.close()
        return {"read": read, "wasBusy": was_busy}

    async def openForm(self, id):
        self.form = self.board.record(Card, id)
        self.base = self.form.get()

    async def saveForm(self, title, notes):
        overlaps = self.form.update_from(self.base, replace(self.base, title=title, notes=notes))
        return [overlap.path for overlap in overlaps]

    # Undo and the trash.

    async def stopCapturing(self):
        self.board.stop_capturing()

    async def undo(self):
        return self.board.undo()

    async def redo(self):
        return self.board.redo()

    async def menu(self):
        return {"canUndo": self.board.can_undo, "canRedo": self.board.can_redo}

    async def trash(self):
        return [{"origin": entry.origin, "deletedAt": entry.deleted_at.timestamp() * 1000} for entry in self.board.trash()]

    async def restoreLatest(self):
        self.board.restore(self.board.trash()[0])

    async def emptyTrash(self):
        return self.board.empty_trash()

    # A text box, whose string is `box`. Positions are found in that string, so they have the language's own unit.

    async def openField(self, id):
        self.field = self.board.record(Card, id).field("/notes")
        self.box = self.field.text

    async def replace(self, start, end, text):
        self.field.replace(start, end, text)
        self.box = self.box[:start] + text + self.box[end:]

    async def typeAfter(self, anchor, text):
        position = self.box.index(anchor) + len(anchor)
        await self.replace(position, position, text)

    async def typeAtCaret(self, text):
        """Reports the box's whole string, as some toolkits do."""
        caret = self.field.selection.head
        self.box = self.box[:caret] + text + self.box[caret:]
        self.field.set_text(self.box, caret + len(text))

    async def takeChanges(self):
        for start, end, text in self.field.take_changes():
            self.box = self.box[:start] + text + self.box[end:]
        return self.box

    async def waitBox(self, text):
        async for _ in self.field.changes():
            if await self.takeChanges() == text:
                return

    # Presence and attachments.

    async def showCaret(self, name):
        self.board.set_presence(User(name, self.field.cursor(self.field.selection.head)))

    async def leave(self):
        self.board.set_presence(None)

    async def waitCaret(self, name):
        """Waits for a user, and returns the text before that user's caret."""
        async for peers in self.board.watch_peers(User):
            for user in peers.values():
                if user.name == name:
                    return self.box[: self.field.position(user.cursor)]

    async def attach(self, id, path):
        photo = await self.board.attach(path, "image/png")
        with self.board.record(Card, id).edit() as card:
            card.photo = photo

    async def download(self, id, path):
        """Also reads the attachment into memory, and returns its size and type."""
        photo = self.board.record(Card, id).get().photo
        await self.board.download(photo, path)
        return {"size": len(await self.board.read_attachment(photo)), "type": photo.type}


async def main():
    app = App()
    while line := await asyncio.to_thread(sys.stdin.buffer.readline):
        command, *arguments = json.loads(line)
        try:
            answer = {"value": await getattr(app, command)(*arguments)}
        except sync_daemon.SyncError as error:
            answer = {"kind": ERRORS.get(type(error), "other"), "message": str(error)}
        print(json.dumps(answer), flush=True)


asyncio.run(main())
