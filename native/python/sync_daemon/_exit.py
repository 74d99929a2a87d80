"""Closes the clients that are still open when the interpreter exits, so that their last edits are saved."""

import asyncio
import atexit
import os
import time

from ._codec import log
from ._errors import SyncError, translated
from ._ffi.sync_daemon_ffi import RawClient

open_clients: set[RawClient] = set()


async def _close_all() -> None:
    for client in list(open_clients):
        try:
            with translated:
                await client.shut_down()
        except SyncError as error:
            log.error("a client could not be closed at exit: %s", error)


@atexit.register
def _before_exit() -> None:
    # The app's loop has ended by now, and no new thread can start.
    if open_clients:
        asyncio.run(_close_all())
    # A thread of the library may still be returning from waking a coroutine. A finalizing interpreter would abort it.
    time.sleep(0.01)


# A forked child must leave its parent's clients alone.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=open_clients.clear)
