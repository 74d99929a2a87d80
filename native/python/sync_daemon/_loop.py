"""Lets a plain thread wait for a coroutine.

The coroutines run on one event loop in the background. That also works where the caller's thread has a loop of its own, as in a
notebook, and leaves that thread free to handle Ctrl-C.
"""

import asyncio
import os
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, TypeVar

T = TypeVar("T")


class _BackgroundLoop:
    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._lock = threading.Lock()
        self._loop: asyncio.AbstractEventLoop | None = None

    def get(self) -> asyncio.AbstractEventLoop:
        with self._lock:
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                threading.Thread(target=self._loop.run_forever, name="sync-daemon", daemon=True).start()
            return self._loop


_background = _BackgroundLoop()

# A forked child lacks the loop's thread. With a new one, its calls reach the library, which refuses them.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_background.reset)


async def on_daemon_thread(function: Callable[[], T]) -> T:
    """Like `asyncio.to_thread`, except that a function which never returns does not keep the interpreter from exiting."""
    result: Future[T] = Future()

    def call() -> None:
        if result.set_running_or_notify_cancel():
            try:
                result.set_result(function())
            except Exception as error:  # noqa: BLE001
                result.set_exception(error)

    threading.Thread(target=call, daemon=True).start()
    return await asyncio.wrap_future(result)


def block_on(coroutine: Coroutine[Any, Any, T], timeout: float | None = None) -> T:
    """Raises `TimeoutError` after `timeout` seconds."""
    future = asyncio.run_coroutine_threadsafe(asyncio.wait_for(coroutine, timeout), _background.get())
    try:
        return future.result()
    finally:
        # After Ctrl-C, the coroutine is still running.
        future.cancel()
