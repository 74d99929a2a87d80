"""Polls for conditions."""

import time
from collections.abc import Callable


def happens(condition: Callable[[], bool], seconds: float, step: float = 0.25) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(step)
    return True


def wait_until(what: str, condition: Callable[[], bool], seconds: float = 90, step: float = 0.25) -> None:
    if not happens(condition, seconds, step):
        raise TimeoutError(f"waited {seconds} s for {what}")
