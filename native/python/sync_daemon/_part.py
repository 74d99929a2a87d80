"""`Part`: reads, follows and updates the content of a document, or a part of it."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import EllipsisType
from typing import Generic, TypeVar
from uuid import UUID

from ._codec import UNTYPED, Codec, log
from ._errors import translated
from ._ffi.sync_daemon_ffi import RawDraft, RawPart, RawUnit
from ._field import Field
from ._records import Hidden, Overlap
from ._stream import Stream

T = TypeVar("T")
P = TypeVar("P")

_OVERLAPS = Codec[list[Overlap]](list[Overlap])


class Part(Generic[T]):
    """A document or a part of it, as a value of the type `T`.

    Its calls work at once, on any thread and in a coroutine, and never wait for the network or the disk. Their cost grows with the
    part, so narrow a large document with `record` or `at`. They raise `NotFoundError` while the part is missing.
    """

    def __init__(self, raw: RawPart, codec: Codec[T]) -> None:
        self._part = raw
        self._codec = codec
        self._has_warned = False

    def at(self, path: str, kind: type[P], *, default: P | EllipsisType = ...) -> Part[P]:
        """The part at a JSON pointer inside this one, which reads as `default` while its key is absent.

        To reach into a list, use `record`.
        """
        codec = Codec[P](kind)
        with translated:
            part = self._part.at(path)
            if not isinstance(default, EllipsisType):
                part = part.or_default(codec.encode(default))
        return Part(part, codec)

    def record(self, kind: type[P], id: str | int | UUID, *, key: str = "id") -> Part[P]:
        """The record with this id, at any depth inside this part. It follows the record when that moves."""
        encoded = UNTYPED.encode(id)
        with translated:
            return Part(self._part.record(key, encoded), Codec(kind))

    def get(self) -> T:
        """A copy of the present value. Changing it does not change the document."""
        with translated:
            text = self._part.read()
        return self._decode(text)

    def values(self) -> Stream[T]:
        """Follows the value."""
        with translated:
            return Stream(self._part.watch(), self._decode)

    def hidden(self) -> list[Hidden]:
        """The elements and fields that `get` leaves out, because they do not fit their type. Updates keep them."""
        with translated:
            text = self._part.read()
        return self._codec.decode_fitting(text)[1]

    @contextmanager
    def edit(self, *, undoable: bool = True) -> Iterator[T]:
        """Gives a copy of the value to a `with` block, and writes what the block has changed. An exception writes nothing.

        What others write meanwhile stays. This device's other updates of the document wait, so do not `await` in the block.
        """
        with self._draft(undoable) as (draft, value, before):
            yield value
            self._commit(draft, before, value)

    def update(self, change: Callable[[T], T], *, undoable: bool = True) -> None:
        """Like `edit`, for immutable values: `change` returns the new value. It is called once."""
        with self._draft(undoable) as (draft, value, before):
            self._commit(draft, before, change(value))

    def append(self: Part[list[P]], element: P, *, undoable: bool = True) -> None:
        """Adds an element at the end of a list. Unlike an update, it does not read the list."""
        elements = self._codec.encode([element])
        with translated:
            self._part.append(elements, undoable)

    def update_from(self, base: T, edited: T) -> list[Overlap]:
        """Saves a form: writes what differs between `base`, which the form showed at first, and `edited`.

        What others have written since then stays. Returns the parts that both sides have changed.
        """
        sides = self._codec.encode(base), self._codec.encode(edited)
        with self._draft(undoable=True) as (draft, _, before), translated:
            return _OVERLAPS.decode(draft.commit_form(before, *sides))

    def field(self, path: str = "", *, utf16: bool = False) -> Field:
        """Opens the text at a JSON pointer for a text box. Positions count as in a `str`, or with `utf16` as in Qt."""
        unit = RawUnit.UTF16 if utf16 else RawUnit.CODE_POINTS
        with translated:
            return Field(self._part.at(path).open_field(unit))

    @contextmanager
    def _draft(self, undoable: bool) -> Iterator[tuple[RawDraft, T, str]]:
        """Gives a draft, its value, and that value as the app would write it back."""
        with translated:
            draft = self._part.begin(undoable)
        try:
            with translated:
                text = draft.read()
            value = self._decode(text)
            yield draft, value, self._codec.encode(value)
        finally:
            with translated:
                draft.abandon()

    def _commit(self, draft: RawDraft, before: str, value: T) -> None:
        after = self._codec.encode(value)
        with translated:
            draft.commit(before, after)

    def _decode(self, text: str) -> T:
        value, hidden = self._codec.decode_fitting(text)
        # A mistake in a dataclass would otherwise look like an empty list.
        if hidden and not self._has_warned:
            self._has_warned = True
            log.warning("values that do not fit the app's type are hidden; the first of %d: %s", len(hidden), hidden[0].reason)
        return value
