"""`Stream`: follows a value, a status or the presence of others."""

from collections.abc import Callable
from typing import Generic, Self, TypeVar

from ._errors import translated
from ._ffi.sync_daemon_ffi import RawChanges
from ._loop import block_on

T = TypeVar("T")


class Stream(Generic[T]):
    """Gives the present state, and then the latest one whenever it has changed. Use it with `for` or with `async for`.

    A slow reader skips states, and never builds a backlog. The stream ends when its document or client is closed.
    """

    def __init__(self, raw: RawChanges, decode: Callable[[str], T]) -> None:
        self._raw = raw
        self._decode = decode

    def __iter__(self) -> Self:
        return self

    def __aiter__(self) -> Self:
        return self

    def __next__(self) -> T:
        return self.next()

    async def __anext__(self) -> T:
        state = await self._next_state()
        if state is None:
            raise StopAsyncIteration
        return self._decode(state)

    def next(self, timeout: float | None = None) -> T:
        """Like the built-in `next`, but raises `TimeoutError` after `timeout` seconds. The stream stays usable."""
        # With a timeout of zero, the coroutine would not even start.
        with translated:
            state = self._raw.take()
        if state is None:
            state = block_on(self._next_state(), timeout)
        if state is None:
            raise StopIteration
        return self._decode(state)

    async def _next_state(self) -> str | None:
        with translated:
            while await self._raw.wait_for_change(None):
                state: str | None = self._raw.take()
                if state is not None:
                    return state
        return None
