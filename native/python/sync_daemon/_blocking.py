"""`Client` and `Document`: the same calls for a plain script or a thread of a web framework."""

import builtins
from collections.abc import Callable
from functools import partial
from typing import Self, TypeVar

from ._client import AsyncClient
from ._document import AsyncDocument, BaseDocument, FilePath
from ._loop import block_on, on_daemon_thread
from ._records import Attachment, ClientStatus, DroppedCopy
from ._shape import NO_RULES, Shape

T = TypeVar("T")


class Document(BaseDocument[T]):
    """An open document of a `Client`. A wait raises `TimeoutError` after `timeout` seconds, and the edits stay."""

    def __init__(self, document: AsyncDocument[T]) -> None:
        super().__init__(document._raw, document._codec)
        self._async = document

    def wait_stored(self, timeout: float | None = None) -> None:
        """Waits until the edits so far are on this device's disk."""
        block_on(self._async.wait_stored(), timeout)

    def wait_synced(self, timeout: float | None = None) -> None:
        """Waits until the document has caught up with the daemon, and that has the edits so far on its disk."""
        block_on(self._async.wait_synced(), timeout)

    def attach(self, source: bytes | FilePath, media_type: str) -> Attachment:
        """Attaches bytes or a file of up to 1 GiB, and returns the reference to write into the document. This works offline."""
        return block_on(self._async.attach(source, media_type))

    def read_attachment(self, attachment: Attachment, timeout: float | None = None) -> bytes:
        """The bytes of an attachment. It waits while they have not arrived."""
        return block_on(self._async.read_attachment(attachment), timeout)

    def download(self, attachment: Attachment, path: FilePath, timeout: float | None = None) -> None:
        """Like `read_attachment`, but writes a file, which appears only when it is complete."""
        block_on(self._async.download(attachment, path), timeout)

    def delete_attachment(self, attachment: Attachment) -> None:
        """Deletes an attachment on all devices."""
        block_on(self._async.delete_attachment(attachment))


class Client:
    """Stores documents in a directory, and syncs them with a daemon. It starts at once, and any thread can use it.

    `token` is an access token, or a function that fetches one. The client calls it on another thread, at first and whenever the
    daemon refuses the last token. `authority` has further certificates to trust, in PEM format. The daemon lists the client under
    `name`. Raises `BusyError` if another client has the directory.

    `user` says whose local data this is. It is needed unless the app has no users, or starts with a token that has a `sub` claim.
    """

    def __init__(
        self,
        directory: FilePath,
        server: str | None = None,
        *,
        token: str | Callable[[], str] | None = None,
        authority: bytes | None = None,
        name: str = "python",
        user: str | None = None,
    ) -> None:
        source = partial(on_daemon_thread, token) if callable(token) else token
        self._async = block_on(AsyncClient(directory, server, token=source, authority=authority, name=name, user=user).start())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Saves all edits, ends all streams and frees the directory. A connected daemon gets five seconds to take the edits."""
        block_on(self._async.close())

    def log_out(self, *, force: bool = False) -> None:
        """Closes the client, and removes its user's data from this device. `close` keeps the data for the user's return.

        Raises `BusyError` and keeps running if no daemon has some of the changes. With `force`, those are dropped.
        """
        block_on(self._async.log_out(force=force))

    def open(self, name: str, initial: T, shape: Shape = NO_RULES) -> Document[T]:
        """Opens a document as the type of `initial`, a dataclass or a dict, without waiting for the network.

        All devices must give the same initial content. To start one document with content of its own, use `create`.
        """
        return Document(block_on(self._async.open(name, initial, shape)))

    def create(self, name: str, content: T, initial: T, shape: Shape = NO_RULES) -> Document[T]:
        """Opens a new document, and writes `content` over `initial`. Raises `ExistsError` if this device has edits of it."""
        return Document(block_on(self._async.create(name, content, initial, shape)))

    def list(self, prefix: str = "") -> builtins.list[str]:
        """The names of the documents on this device. To get those of the daemon, `subscribe` and `wait_synced` first."""
        return block_on(self._async.list(prefix))

    def subscribe(self, prefix: str) -> None:
        """Syncs all documents whose names start with a prefix, until the client closes."""
        block_on(self._async.subscribe(prefix))

    def unsubscribe(self, prefix: str) -> None:
        """Ends a subscription. The documents stay on the device."""
        block_on(self._async.unsubscribe(prefix))

    def delete(self, name: str) -> bool:
        """Deletes a document on all devices. Returns `False` if this device had nothing to delete."""
        return block_on(self._async.delete(name))

    def reuse_name(self, name: str) -> bool:
        """Frees the name of a deleted document. Returns `False` if this device knows no such document."""
        return block_on(self._async.reuse_name(name))

    def forget(self, name: str) -> None:
        """Drops this device's copy of a document. Raises `BusyError` while it is open, subscribed or unsent."""
        block_on(self._async.forget(name))

    def dropped_copies(self) -> builtins.list[DroppedCopy]:
        """The deleted documents in which this device had unsent edits. They stay until they are discarded."""
        return block_on(self._async.dropped_copies())

    def discard_dropped_copy(self, copy: DroppedCopy) -> bool:
        """Removes a dropped copy for good, and returns whether it existed."""
        return block_on(self._async.discard_dropped_copy(copy))

    def status(self) -> ClientStatus:
        """The state of the connection, and of all documents together."""
        return block_on(self._async.status())

    def wait_synced(self, timeout: float | None = None) -> None:
        """Waits until this device has all subscribed documents, and the daemon has all its edits."""
        block_on(self._async.wait_synced(), timeout)

    def suspend(self) -> None:
        """Waits until all edits are on disk, and closes the connection. The process may then be killed."""
        block_on(self._async.suspend())

    def resume(self) -> None:
        """Connects at once. Call it after `suspend`, and whenever the device has woken up or changed its network."""
        self._async.resume()

    def set_token(self, token: str) -> None:
        """Sets the access token, and connects with it at once. Another user's raises `InvalidError`, and stops the client."""
        self._async.set_token(token)
