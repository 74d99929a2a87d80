"""`Field`: one text of a document, as a text box shows it."""

from typing import Self

from ._errors import translated
from ._ffi.sync_daemon_ffi import RawField
from ._records import Selection, TextChange
from ._stream import Stream


class Field:
    """One text of a document, for one text box. It stays with its text when the record moves.

    The field has the text that the user sees, and all positions count in that. So a key lands where the user has put it, whatever
    has arrived meanwhile. While the record is in the trash, edits raise `NotFoundError`.
    """

    def __init__(self, raw: RawField) -> None:
        self._raw = raw

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def text(self) -> str:
        """The text that the user sees. It changes only through this field's edits and `take_changes`."""
        with translated:
            return self._raw.text()

    @property
    def selection(self) -> Selection:
        """Where the selection is. It moves with its characters."""
        with translated:
            selection = self._raw.selection()
        return Selection(selection.anchor, selection.head)

    def replace(self, start: int, end: int, text: str) -> None:
        """Replaces a range of the shown text, and puts the caret after the new text."""
        with translated:
            self._raw.replace(start, end, text)

    def set_text(self, text: str, caret: int) -> None:
        """Takes the whole string of a text box. The caret tells which of several equal letters was typed."""
        with translated:
            self._raw.set_text(text, caret)

    def select(self, anchor: int, head: int) -> None:
        """Tells the field where the user has put the selection."""
        with translated:
            self._raw.select(anchor, head)

    def take_changes(self) -> list[TextChange]:
        """Brings the shown text up to date, and returns the changes for the text box. Put it off while an input method composes."""
        with translated:
            changes = self._raw.take_changes()
        return [TextChange(change.start, change.end, change.text) for change in changes]

    def changes(self) -> Stream[None]:
        """Signals that there may be changes to take. Take them on the thread that handles the keys."""
        with translated:
            return Stream(self._raw.watch(), lambda _: None)

    def cursor(self, position: int) -> str:
        """A position as a string that means the same place on every device, for presence."""
        with translated:
            return self._raw.cursor(position)

    def position(self, cursor: str) -> int | None:
        """Where a cursor is in the shown text; `None` if it belongs to another text, or to edits that have not arrived."""
        with translated:
            return self._raw.position(cursor)

    def close(self) -> None:
        """Ends the field and its streams."""
        with translated:
            self._raw.release()
