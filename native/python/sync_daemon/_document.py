"""An open document: `BaseDocument` has the calls that work at once, and `AsyncDocument` those that are awaited."""

import os
from datetime import datetime
from typing import Self, TypeVar

from ._codec import UNTYPED, Codec
from ._errors import translated
from ._ffi.sync_daemon_ffi import RawDocument
from ._part import Part
from ._records import Attachment, Status, Trashed
from ._stream import Stream

T = TypeVar("T")
P = TypeVar("P")

FilePath = str | os.PathLike[str]

_ATTACHMENT = Codec[Attachment](Attachment)
_STATUS = Codec[Status](Status)
_TRASH = Codec[list[Trashed]](list[Trashed])


class BaseDocument(Part[T]):
    """What `Document` and `AsyncDocument` share. These calls work at once, on any thread."""

    def __init__(self, raw: RawDocument, codec: Codec[T]) -> None:
        super().__init__(raw.root(), codec)
        self._raw = raw

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends this object's streams, waits and fields. Its edits are still saved and sent."""
        with translated:
            self._raw.release()

    @property
    def status(self) -> Status:
        """Where the document's edits are now."""
        with translated:
            return _STATUS.decode(self._raw.status())

    def statuses(self) -> Stream[Status]:
        """Follows the status."""
        with translated:
            return Stream(self._raw.watch_status(), _STATUS.decode)

    @property
    def can_undo(self) -> bool:
        """Whether there is a step to undo."""
        with translated:
            return self._raw.can_undo()

    @property
    def can_redo(self) -> bool:
        """Whether there is a step to redo."""
        with translated:
            return self._raw.can_redo()

    def undo(self) -> bool:
        """Undoes this device's last step, and returns whether there was one. Edits within 500 ms form one step."""
        with translated:
            return self._raw.undo()

    def redo(self) -> bool:
        """Redoes the last undone step, and returns whether there was one."""
        with translated:
            return self._raw.redo()

    def stop_capturing(self) -> None:
        """Ends the undo step, so that the next edit begins another however soon it follows."""
        with translated:
            self._raw.stop_capturing()

    def trash(self) -> list[Trashed]:
        """The deleted records, the latest first."""
        with translated:
            return _TRASH.decode(self._raw.trash())

    def restore(self, entry: Trashed) -> None:
        """Moves a record from the trash to where it was."""
        with translated:
            self._raw.restore(entry.id)

    def delete_from_trash(self, entry: Trashed) -> None:
        """Deletes a record in the trash for good."""
        with translated:
            self._raw.delete_from_trash(entry.id)

    def empty_trash(self, before: datetime | None = None) -> int:
        """Deletes the records that were moved to the trash before a time, or all of them. Returns their number."""
        milliseconds = None if before is None else round(before.timestamp() * 1000)
        with translated:
            return self._raw.empty_trash(milliseconds)

    def set_presence(self, state: object) -> None:
        """Shows a dataclass or a dict of at most 16 KiB to the others who have the document open. `None` ends that."""
        encoded = UNTYPED.encode(state)
        with translated:
            self._raw.set_presence(encoded)

    def peers(self, kind: type[P]) -> dict[str, P]:
        """The states of the others, by their ids. A state that does not fit the type is left out."""
        with translated:
            text = self._raw.peers()
        return _peers_codec(kind).decode(text)

    def watch_peers(self, kind: type[P]) -> Stream[dict[str, P]]:
        """Follows the states of the others."""
        with translated:
            return Stream(self._raw.watch_peers(), _peers_codec(kind).decode)


def _peers_codec(kind: type[P]) -> Codec[dict[str, P]]:
    return Codec(dict.__class_getitem__((str, kind)))


class AsyncDocument(BaseDocument[T]):
    """An open document of an `AsyncClient`. Limit a wait with `asyncio.timeout`."""

    async def wait_stored(self) -> None:
        """Waits until the edits so far are on this device's disk."""
        with translated:
            await self._raw.wait_stored(None)

    async def wait_synced(self) -> None:
        """Waits until the document has caught up with the daemon, and that has the edits so far on its disk."""
        with translated:
            await self._raw.wait_synced(None)

    async def attach(self, source: bytes | FilePath, media_type: str) -> Attachment:
        """Attaches bytes or a file of up to 1 GiB, and returns the reference to write into the document. This works offline."""
        with translated:
            if isinstance(source, bytes | bytearray):
                reference = await self._raw.attach(bytes(source), media_type)
            else:
                reference = await self._raw.attach_file(os.fspath(source), media_type)
        return _ATTACHMENT.decode(reference)

    async def read_attachment(self, attachment: Attachment) -> bytes:
        """The bytes of an attachment. It waits while they have not arrived."""
        with translated:
            return await self._raw.attachment(_ATTACHMENT.encode(attachment), None)

    async def download(self, attachment: Attachment, path: FilePath) -> None:
        """Like `read_attachment`, but writes a file, which appears only when it is complete."""
        with translated:
            await self._raw.download(_ATTACHMENT.encode(attachment), os.fspath(path), None)

    async def delete_attachment(self, attachment: Attachment) -> None:
        """Deletes an attachment on all devices."""
        with translated:
            await self._raw.delete_attachment(_ATTACHMENT.encode(attachment))
