"""The plain values that calls return."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NamedTuple


@dataclass(frozen=True)
class Status:
    """Where the edits of a document are."""

    is_stored: bool = field(metadata={"key": "isStored"})
    """All edits are on this device's disk."""
    is_unsent: bool = field(metadata={"key": "isUnsent"})
    """Some edits are on no daemon's disk yet."""
    is_synced: bool = field(metadata={"key": "isSynced"})
    """The document has caught up with a connected daemon, and that has all its edits."""
    is_deleted: bool = field(metadata={"key": "isDeleted"})
    """The document has been deleted, and keeps its last content until it is closed."""
    needs_token: bool = field(metadata={"key": "needsToken"})
    """The daemon wants an access token, or another one."""
    can_write: bool | None = field(metadata={"key": "canWrite"})
    """Whether the user may write the document; `None` until a daemon has said so."""
    refusal: str | None
    """Why the daemon does not take the edits, if it does not."""
    store_failure: str | None = field(metadata={"key": "storeFailure"})
    """Why edits are not being saved to disk, if they are not."""


@dataclass(frozen=True)
class ClientStatus:
    """The state of a client's connection, and of all its documents together."""

    is_connected: bool = field(metadata={"key": "isConnected"})
    """A connection to the daemon is open."""
    is_synced: bool = field(metadata={"key": "isSynced"})
    """Nothing is on its way in either direction."""
    unsent_edits: int = field(metadata={"key": "unsentEdits"})
    """How many edits no daemon has yet."""
    error: str | None
    """Why there is no connection."""


@dataclass(frozen=True)
class Attachment:
    """The reference to an attached file. Make it a field of your dataclass."""

    hash: str
    """The SHA-256 of the file."""
    size: int
    """Its size in bytes."""
    type: str
    """Its media type, which the sender has chosen."""
    # The npm package names the copy that it has uploaded, and the key must not be null.
    _copy: str | None = field(default=None, repr=False, compare=False, metadata={"key": "copy", "omit_none": True})


@dataclass(frozen=True)
class Trashed:
    """A deleted record."""

    id: str
    """Names this entry of the trash. It is not the record's own id."""
    value: Any
    """The record as dicts and lists, with the edits that have arrived since its deletion."""
    origin: str | None
    """The JSON pointer of the list or key that it was deleted from, unless that is gone too."""
    deleted_at: datetime = field(metadata={"key": "deletedAt"})
    """When it was deleted, by the clock of the device that did so."""


@dataclass(frozen=True)
class DroppedCopy:
    """The last content of a document that somebody deleted while this device had unsent edits of it."""

    id: str
    """Tells the copies of one name apart."""
    name: str
    """The name that the document had."""
    value: Any
    """The content as dicts and lists."""
    dropped_at: datetime = field(metadata={"key": "droppedAt"})
    """When the deletion arrived."""


@dataclass(frozen=True)
class Overlap:
    """A part that both a form and somebody else have changed. A value is `None` if there is no such part."""

    path: str
    """Its JSON pointer in the form's value."""
    base: Any
    """What the form showed at first."""
    mine: Any
    """What the form has saved."""
    theirs: Any
    """What the document had just before that."""


@dataclass(frozen=True)
class Hidden:
    """An element or a field that does not fit its type, such as a record of a later release."""

    value: Any
    """The stored value as dicts and lists."""
    reason: str
    """Why it does not fit."""


class TextChange(NamedTuple):
    """A change that a text box has to make. Its range counts in the text as the changes before it have left that."""

    start: int
    end: int
    text: str


class Selection(NamedTuple):
    """The selection of a text box. `head` is the end with the caret."""

    anchor: int
    head: int
