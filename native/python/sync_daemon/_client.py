"""`AsyncClient`: a running app in asyncio."""

import asyncio
import builtins
import os
from collections.abc import Awaitable, Callable
from typing import Self, TypeVar

from ._codec import Codec, log
from ._document import AsyncDocument, FilePath
from ._errors import ClosedError, translated
from ._exit import open_clients
from ._ffi.sync_daemon_ffi import RawClient, RawOptions, start_raw_client
from ._records import ClientStatus, DroppedCopy
from ._shape import NO_RULES, Shape, raw_rules

T = TypeVar("T")

_DROPPED = Codec[list[DroppedCopy]](list[DroppedCopy])
_STATUS = Codec[ClientStatus](ClientStatus)


class AsyncClient:
    """Stores documents in a directory, and syncs them with a daemon. Use it with `async with`, or call `start` and `close`.

    `token` is an access token, or a function that fetches one. The client calls it at first and whenever the daemon refuses the
    last token. `authority` has further certificates to trust, in PEM format. The daemon lists the client under `name`.

    `user` says whose local data this is. It is needed unless the app has no users, or starts with a token that has a `sub` claim.
    """

    def __init__(
        self,
        directory: FilePath,
        server: str | None = None,
        *,
        token: str | Callable[[], Awaitable[str]] | None = None,
        authority: bytes | None = None,
        name: str = "python",
        user: str | None = None,
    ) -> None:
        first_token = None if callable(token) else token
        self._options = RawOptions(
            directory=os.fspath(directory), server=server, name=name, token=first_token, authority=authority, user=user
        )
        self._fetch_token = token if callable(token) else None
        self._started: RawClient | None = None
        self._token_task: asyncio.Task[None] | None = None

    async def __aenter__(self) -> Self:
        return await self.start()

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def start(self) -> Self:
        """Opens the directory, and connects in the background. Raises `BusyError` if another client has the directory."""
        with translated:
            raw: RawClient = await start_raw_client(self._options)
        self._started = raw
        open_clients.add(raw)
        if self._fetch_token is not None:
            self._token_task = asyncio.create_task(self._supply_tokens(self._fetch_token))
        return self

    async def close(self) -> None:
        """Saves all edits, ends all streams and frees the directory. A connected daemon gets five seconds to take the edits."""
        if self._started is None:
            return
        if self._token_task is not None:
            self._token_task.cancel()
            self._token_task = None
        try:
            with translated:
                await self._started.shut_down()
        finally:
            open_clients.discard(self._started)

    async def log_out(self, *, force: bool = False) -> None:
        """Closes the client, and removes its user's data from this device. `close` keeps the data for the user's return.

        Raises `BusyError` and keeps running if no daemon has some of the changes. With `force`, those are dropped.
        """
        with translated:
            await self._raw.log_out(force)
        await self.close()

    async def open(self, name: str, initial: T, shape: Shape = NO_RULES) -> AsyncDocument[T]:
        """Opens a document as the type of `initial`, a dataclass or a dict, without waiting for the network.

        All devices must give the same initial content. To start one document with content of its own, use `create`.
        """
        return await self._open(name, initial, shape, None)

    async def create(self, name: str, content: T, initial: T, shape: Shape = NO_RULES) -> AsyncDocument[T]:
        """Opens a new document, and writes `content` over `initial`. Raises `ExistsError` if this device has edits of it."""
        return await self._open(name, initial, shape, Codec[T](type(initial)).encode(content))

    async def list(self, prefix: str = "") -> builtins.list[str]:
        """The names of the documents on this device. To get those of the daemon, `subscribe` and `wait_synced` first."""
        with translated:
            return await self._raw.list_documents(prefix)

    async def subscribe(self, prefix: str) -> None:
        """Syncs all documents whose names start with a prefix, until the client closes."""
        with translated:
            await self._raw.subscribe(prefix)

    async def unsubscribe(self, prefix: str) -> None:
        """Ends a subscription. The documents stay on the device."""
        with translated:
            await self._raw.unsubscribe(prefix)

    async def delete(self, name: str) -> bool:
        """Deletes a document on all devices. Returns `False` if this device had nothing to delete."""
        with translated:
            return await self._raw.delete_document(name)

    async def reuse_name(self, name: str) -> bool:
        """Frees the name of a deleted document. Returns `False` if this device knows no such document."""
        with translated:
            return await self._raw.reuse_name(name)

    async def forget(self, name: str) -> None:
        """Drops this device's copy of a document. Raises `BusyError` while it is open, subscribed or unsent."""
        with translated:
            await self._raw.forget(name)

    async def dropped_copies(self) -> builtins.list[DroppedCopy]:
        """The deleted documents in which this device had unsent edits. They stay until they are discarded."""
        with translated:
            return _DROPPED.decode(await self._raw.dropped_copies())

    async def discard_dropped_copy(self, copy: DroppedCopy) -> bool:
        """Removes a dropped copy for good, and returns whether it existed."""
        with translated:
            return await self._raw.discard_dropped_copy(copy.name, copy.id)

    async def status(self) -> ClientStatus:
        """The state of the connection, and of all documents together."""
        with translated:
            return _STATUS.decode(await self._raw.status())

    async def wait_synced(self) -> None:
        """Waits until this device has all subscribed documents, and the daemon has all its edits."""
        with translated:
            await self._raw.wait_synced(None)

    async def suspend(self) -> None:
        """Waits until all edits are on disk, and closes the connection. The process may then be killed."""
        with translated:
            await self._raw.suspend_client()

    def resume(self) -> None:
        """Connects at once. Call it after `suspend`, and whenever the device has woken up or changed its network."""
        with translated:
            self._raw.resume_client()

    def set_token(self, token: str) -> None:
        """Sets the access token, and connects with it at once. Another user's raises `InvalidError`, and stops the client."""
        with translated:
            self._raw.set_token(token)

    @property
    def _raw(self) -> RawClient:
        if self._started is None:
            raise ClosedError("the client has not been started; use `async with`, or await `start`")
        return self._started

    async def _open(self, name: str, initial: T, shape: Shape, content: str | None) -> AsyncDocument[T]:
        codec = Codec[T](type(initial))
        encoded = codec.encode(initial)
        with translated:
            return AsyncDocument(await self._raw.open_document(name, encoded, raw_rules(shape), content), codec)

    async def _supply_tokens(self, fetch: Callable[[], Awaitable[str]]) -> None:
        while True:
            try:
                with translated:
                    await self._raw.wait_token_needed(None)
            except ClosedError:
                return
            try:
                self.set_token(await fetch())
            except Exception:  # noqa: BLE001
                # The device may be offline. The next wait has a pause.
                log.warning("the app could not fetch an access token for its user", exc_info=True)
