"""Tests of classes that run in the test's process, of async methods, and of the kit's end."""

import asyncio
import json
import os
import re
import signal
import socket
import subprocess
import sys
import threading
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from unittest import mock

import crdt_fuzz
import pytest
from crdt_fuzz import check, reach

higher = max


class Highest:
    def __init__(self, replica):
        self.value = 0

    def command(self, pick):
        return pick.below(9)

    def edit(self, now, value):
        self.value = max(self.value, value)

    def merge(self, other):
        self.value = higher(self.value, other.value)

    def view(self):
        return self.value


class Async:
    situations = ("an edit has waited",)

    def __init__(self, replica):
        self.replica = replica
        self.value = 0
        self.lock = asyncio.Lock()

    async def command(self, pick):
        return pick.below(9)

    async def edit(self, now, value):
        async with self.lock:
            await asyncio.sleep(0)
            self.value = max(self.value, value)
        reach("an edit has waited")

    async def merge(self, other):
        await self.edit(0, other.value)

    async def view(self):
        return self.value

    async def save(self):
        return self.replica, self.value

    @classmethod
    async def load(cls, saved):
        loaded = cls(saved[0])
        loaded.value = saved[1]
        return loaded


class AsyncWithRule(Async):
    async def invariant(self):
        await asyncio.sleep(0)
        return self.value < 5 or "too high"


@pytest.fixture
def fuzz(tmp_path):
    def run(crdt, *options, **keywords):
        check(crdt, "--threads", "1", "--schedules", "20", "--out", str(tmp_path / "a folder"), *options, **keywords)

    return run


def test_a_local_class_is_copied_with_its_local_types_and_mocks(fuzz):
    record = mock.Mock()

    class Color(Enum):
        RED = 1
        BLUE = 2

    @dataclass(frozen=True)
    class Paint:
        color: Color

    class Palette:
        def __init__(self, replica):
            self.paints = set()
            self.record = record

        def command(self, pick):
            return Paint(pick.one_of(Color))

        def edit(self, now, paint):
            self.paints.add(paint)

        def merge(self, other):
            other.record()
            # This is right only if the other replica is a copy.
            mine = self.paints
            self.paints = other.paints if other.paints >= mine else mine | other.paints

        def view(self):
            return self.paints

    fuzz(Palette)
    assert record.called


def test_a_class_sees_what_monkeypatch_has_replaced(fuzz, monkeypatch):
    monkeypatch.setattr(sys.modules[__name__], "higher", lambda mine, theirs: mine + theirs)
    with pytest.raises(AssertionError, match=r"^law broken: "):
        fuzz(Highest)
    fuzz(Highest, in_process=False)


def test_a_class_sees_other_patches_only_in_process(fuzz, monkeypatch):
    monkeypatch.setenv("INHERITED", "anyway")
    with mock.patch(f"{__name__}.higher", side_effect=max) as spy:
        fuzz(Highest)
        assert not spy.called
        fuzz(Highest, in_process=True)
        assert spy.called


def test_the_hint_replays_a_failure(fuzz):
    is_fixed = False

    class Sum(Highest):
        def merge(self, other):
            self.value = max(self.value, other.value) if is_fixed else self.value + other.value

    with pytest.raises(AssertionError) as failure:
        fuzz(Sum)
    assert "--relay" not in str(failure.value)
    hint = re.search(r"again: +check\(Sum, (.*)\)", str(failure.value))
    args = json.loads(f"[{hint[1]}]")
    with pytest.raises(AssertionError, match=r"^law broken: "):
        check(Sum, *args)
    is_fixed = True
    check(Sum, *args)


@pytest.mark.parametrize("in_process", [False, True])
def test_async_methods_are_awaited(fuzz, in_process):
    fuzz(Async, in_process=in_process)
    with pytest.raises(AssertionError, match="too high"):
        fuzz(AsyncWithRule, in_process=in_process)


def test_an_async_test_can_check_an_async_class(fuzz):
    async def test():
        fuzz(Async, in_process=True)

    asyncio.run(test())


def test_each_connection_has_its_own_values_and_disposes_of_them(fuzz):
    alive = set()

    class Counted(Highest):
        def __init__(self, replica):
            super().__init__(replica)
            self.token = object()
            alive.add(self.token)

        def dispose_replica(self):
            alive.remove(self.token)

    fuzz(Counted, "--threads", "2")
    join_connections()
    assert not alive


def join_connections():
    for thread in threading.enumerate():
        if thread.name == "crdt-fuzz":
            thread.join()


def spin():
    while True:
        pass


async def wait_forever():
    await asyncio.Event().wait()


@pytest.mark.parametrize("hang", [spin, wait_forever])
def test_a_hang_is_reported_and_its_thread_ends(fuzz, hang):
    class Hangs(Highest):
        spec = "grow-only-counter"
        command = None

        def edit(self, now, amount):
            return hang()

    with pytest.raises(RuntimeError, match="Hangs did not reply"):
        fuzz(Hangs, "--timeout", "1s", "--shrink-for", "0", "--schedules", "1")
    join_connections()


def test_an_exit_ends_only_the_connection(fuzz):
    class Exits(Highest):
        def view(self):
            sys.exit(3)

    with pytest.raises(RuntimeError, match=r"Exits (ended|closed)"):
        fuzz(Exits)


def test_a_live_system_cannot_run_in_process():
    with pytest.raises(ValueError, match="needs a new process"):
        check(Highest, "live", in_process=True)


ENDLESS_TEST = """
import os, socket
from crdt_fuzz import check

class Endless:
    spec = "grow-only-counter"
    link = None

    def __init__(self, replica):
        if Endless.link is None:
            Endless.link = socket.create_connection(("127.0.0.1", int(os.environ["PORT"])))
            Endless.link.sendall(b"!")
        while True:
            pass

    edit = merge = view = print

if __name__ == "__main__":
    check(Endless, "--timeout", "1h")
"""


@pytest.mark.parametrize("ending", [signal.SIGKILL, signal.SIGINT])
def test_the_kit_ends_with_its_test(tmp_path, ending):
    """Only the kit can end the process of the class, and that closes its socket."""
    (tmp_path / "endless.py").write_text(ENDLESS_TEST)
    # A shell's background job would pass on that it ignores SIGINT.
    start = "import runpy, signal; signal.signal(signal.SIGINT, signal.default_int_handler); runpy.run_path('endless.py', run_name='__main__')"
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(120)
        env = {**os.environ, "PORT": str(server.getsockname()[1]), "PYTHONPATH": str(Path(crdt_fuzz.__file__).parent)}
        with subprocess.Popen([sys.executable, "-c", start], cwd=tmp_path, env=env) as test, server.accept()[0] as link:
            link.settimeout(120)
            assert link.recv(1) == b"!"
            test.send_signal(ending)
            assert link.recv(1) == b""
