"""Offline-first documents that are stored on the device and synced through sync-daemon.

Start with `Client` in a script or a thread, or with `AsyncClient` in asyncio.
"""

from ._blocking import Client, Document
from ._client import AsyncClient
from ._document import AsyncDocument, BaseDocument
from ._errors import (
    BusyError,
    ClosedError,
    DeletedError,
    ExistsError,
    InvalidError,
    NotFoundError,
    RefusedError,
    StorageError,
    SyncError,
)
from ._field import Field
from ._part import Part
from ._records import Attachment, ClientStatus, DroppedCopy, Hidden, Overlap, Selection, Status, TextChange, Trashed
from ._shape import Shape
from ._stream import Stream

__all__ = [
    "AsyncClient",
    "AsyncDocument",
    "Attachment",
    "BaseDocument",
    "BusyError",
    "Client",
    "ClientStatus",
    "ClosedError",
    "DeletedError",
    "Document",
    "DroppedCopy",
    "ExistsError",
    "Field",
    "Hidden",
    "InvalidError",
    "NotFoundError",
    "Overlap",
    "Part",
    "RefusedError",
    "Selection",
    "Shape",
    "Status",
    "StorageError",
    "Stream",
    "SyncError",
    "TextChange",
    "Trashed",
]
