"""Connects a Python class to `crdt-fuzz external`, which tests that its replicas converge.

The class needs `__init__(replica)`, `command(pick)`, `edit(now, command)`, `merge(other)` and `view()`.
`export_state()` and `merge_state(state)` can replace `merge`. Any method may be async.
Call `check(YourClass)` in a test, or run:

    crdt-fuzz external -- python3 crdt_fuzz.py your_module.py YourClass

For `crdt-fuzz external live`, the class is a running replica with `start(replica, port, folder)`, `edit(command)` and `view()`.
"""

from __future__ import annotations

import dataclasses
import difflib
import functools
import hashlib
import importlib
import inspect
import io
import json
import linecache
import marshal
import math
import os
import pickle
import queue
import random
import re
import reprlib
import selectors
import shlex
import shutil
import socket
import subprocess
import sys
import sysconfig
import tempfile
import threading
import traceback
import warnings
from binascii import a2b_base64, b2a_base64
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import contextmanager, suppress
from contextvars import ContextVar, copy_context
from enum import Enum
from pathlib import Path
from time import monotonic
from types import CoroutineType, FunctionType
from typing import TYPE_CHECKING, Any, BinaryIO, NoReturn, TypeVar

if TYPE_CHECKING:
    import asyncio

T = TypeVar("T")
_Functions = dict[str, Callable[..., Any]]

# The methods that are offered to the kit whenever a class has them.
_METHODS = (
    "command", "edit", "view", "version", "delta_since", "apply_delta", "combine_deltas", "prepare", "effect",
    "combine_ops", "invariant", "reborn", "encode", "decode", "spec",
)
_STATE_METHODS = ("export_state", "merge_state")
_NO_RESULT = b'{"result":null}\n'
# How long replies may wait. The kit takes a long silence for a hang.
_FLUSH_SECONDS = 0.05
# How many merges are checked for changing their argument. Checking all of them would be slow.
_CHECKED_MERGES = 200
# How many frames of a stack a reply has, and how many characters each.
_STACK_FRAMES = 12
_FRAME_CHARACTERS = 200
# How many lines of a statement tell one error from another.
_STATEMENT_LINES = 12
# How often the test's process looks whether the kit has ended.
_POLL_SECONDS = 0.02
# How long a method may go on once the kit has closed its connection, and how long it then has to give way to an exception.
_GRACE_SECONDS = 0.2
# The longest folder that leaves room for a socket, whose path has about 100 bytes at most.
_SOCKET_FOLDER_BYTES = 70
_CHUNK_BYTES = 1 << 16

_encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


@dataclasses.dataclass
class _Session:
    """What belongs to one connection with the kit. A test's process can have several at a time."""

    # The situations since the last reply.
    reached: list[str] = dataclasses.field(default_factory=list)
    # The event loop of async methods, once there is one.
    loop: asyncio.AbstractEventLoop | None = None
    # In a test's process, the objects that pickles refer to by their ids.
    shared: dict[int, object] | None = None


_PROCESS_SESSION = _Session()
_session = ContextVar("crdt_fuzz.session", default=_PROCESS_SESSION)


class Pick:
    """The choices for one command. The kit sends the first five, and further ones are derived from those."""

    def __init__(self, choices: Sequence[int]) -> None:
        self._seed = bytes(choices)
        self._choices = list(choices)

    def below(self, n: int) -> int:
        """A number from 0 to n - 1. It takes one choice for each byte of n - 1."""
        if not self._choices:
            # The kit shrinks towards zeros, so a last choice of zero makes the rest zero too.
            if self._seed[-1] != 0:
                self._seed = hashlib.sha256(self._seed).digest()[:-1] + b"\1"
            self._choices = list(self._seed[:-1]) if self._seed[-1] != 0 else [0]
        choice = self._choices.pop(0)
        return (choice + 256 * self.below((n + 255) // 256) if n > 256 else choice) % max(n, 1)

    def flip(self) -> bool:
        return self.below(2) == 1

    def one_of(self, items: Iterable[T]) -> T:
        options = sorted(items, key=lambda item: repr(_plain(item))) if isinstance(items, (set, frozenset)) else list(items)
        if not options:
            raise ValueError("pick.one_of has nothing to choose from")
        return options[self.below(len(options))]


def reach(situation: str) -> None:
    """Records that one of the class's `situations` has occurred."""
    reached = _session.get().reached
    if situation not in reached:
        reached.append(situation)


def check(crdt: type, *options: str, in_process: bool | None = None) -> None:
    """Tests a class, and raises AssertionError with the picture if it is wrong. `options` go to `crdt-fuzz external`.

    A crash, a hang or a mistake in the class raises RuntimeError with the report.

    With `in_process`, the class runs in this process, where it sees closures and mocks. Otherwise new processes import it.
    By default, it runs here if it is defined in a function, or if pytest's `monkeypatch` has replaced an attribute or an item.
    """
    __tracebackhide__ = True  # pytest then shows the caller instead of this function
    if in_process is None:
        can_run_here = hasattr(socket, "AF_UNIX") and "live" not in options
        in_process = "<locals>" in crdt.__qualname__ or (can_run_here and _is_monkeypatched())
    status, report, errors = _run_here(crdt, options) if in_process else _run_elsewhere(crdt, options)
    if status != 0:
        error = AssertionError if status == 1 else RuntimeError
        summary, law, picture = report.partition("law broken:")
        raise error(f"{law}{picture}{summary}{errors[-10_000:]}".strip())
    print(report, end="")
    print(errors[-10_000:], end="", file=sys.stderr)
    # pytest hides the output of a test that passes, but lists its warnings.
    for warning in re.findall(r"^warning: (the saved failure .*)", errors, re.MULTILINE):
        warnings.warn(warning, stacklevel=2)


def _is_monkeypatched() -> bool:
    """Whether pytest's fixture has changed something that a new process would not inherit."""
    # pytest has no public way to the running test, so this looks for the hook that has called it.
    for frame, _line in traceback.walk_stack(inspect.currentframe()):
        if frame.f_code.co_name == "pytest_pyfunc_call":
            fixtures = getattr(frame.f_locals.get("pyfuncitem"), "funcargs", {})
            patches = fixtures.get("monkeypatch")
            mappings = [mapping for mapping, *_ in getattr(patches, "_setitem", ())]
            if getattr(patches, "_setattr", ()) or any(mapping is not os.environ for mapping in mappings):
                return True
    return False


def _run_elsewhere(crdt: type, options: Sequence[str]) -> tuple[int, str, str]:
    module = crdt.__module__ if "." in crdt.__module__ else inspect.getfile(crdt)
    return _run_kit(options, [module, crdt.__qualname__], subprocess.Popen.wait)


def _run_here(crdt: type, options: Sequence[str]) -> tuple[int, str, str]:
    """The kit can only start a command, so it gets a relay that connects its standard streams to this process."""
    if "live" in options:
        raise ValueError("each run of a live system needs a new process; define the class at the top level of a module")
    if not hasattr(socket, "AF_UNIX"):
        raise RuntimeError("this system has no Unix sockets; define the class at the top level of a module")
    # Threads share one interpreter, so further workers would only wait for each other.
    needs_threads = {"--threads", "exhaust", "replay", "draw"}.isdisjoint(options)
    threads = ["--threads", "1"] if needs_threads else []
    parent = None if len(os.fsencode(tempfile.gettempdir())) <= _SOCKET_FOLDER_BYTES else "/tmp"
    # Only this user can enter the folder, and so reach the socket.
    with tempfile.TemporaryDirectory(prefix="crdt-fuzz-", dir=parent) as folder, socket.socket(socket.AF_UNIX) as listener:
        address = os.path.join(folder, "socket")
        listener.bind(address)
        listener.listen()
        host = functools.partial(_host, crdt, listener)
        status, report, errors = _run_kit([*options, *threads], ["--relay", address], host)
    return status, _with_replay_call(report, crdt.__name__), re.sub(r"`.* --relay .*`", crdt.__name__, errors)


def _with_replay_call(report: str, name: str) -> str:
    """Replaces each command for a replay, whose relay leads nowhere once the test has ended."""

    def replace(match: re.Match[str]) -> str:
        label, command = match.groups()
        args = ", ".join(map(_encode, shlex.split(command)))
        hint = "Without --fresh, the next run of the test also tries this failure first."
        return f"{label}check({name}, {args})\n{' ' * len(label)}{hint}"

    return re.sub(r"(?m)^(again: +).*? external (replay .*) -- .* --relay .*$", replace, report)


def _run_kit(options: Sequence[str], adapter_args: list[str], wait: Callable[[subprocess.Popen[bytes]], object]) -> tuple[int, str, str]:
    """Returns the exit status, the report and the standard error. The kit starts this file with `adapter_args`."""
    program = os.environ.get("CRDT_FUZZ_BIN") or _find_program()
    # However this process ends, the system closes the pipe, and the kit then ends too. A file named `-` needs that stream itself.
    reads_input = "-" in options
    lifeline = [] if reads_input else ["--exit-with-stdin"]
    command = [program, "external", *lifeline, *options, "--", sys.executable, __file__, *adapter_args]
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    # Unlike pipes, files need no reader while the kit runs.
    with tempfile.TemporaryFile() as report, tempfile.TemporaryFile() as errors:
        try:
            kit = subprocess.Popen(command, env=env, stdin=None if reads_input else subprocess.PIPE, stdout=report, stderr=errors)
        except FileNotFoundError:
            raise RuntimeError(f"cannot find {program}: install it, or set CRDT_FUZZ_BIN to its path") from None
        # A test's time limit or Ctrl-C arrives as an exception. Leaving the block closes the pipe, and waits for the kit.
        with kit:
            try:
                wait(kit)
            finally:
                if reads_input:
                    kit.terminate()
        report.seek(0)
        errors.seek(0)
        return kit.returncode, report.read().decode(errors="replace"), errors.read().decode(errors="replace")


def _find_program() -> str:
    # The wheel puts the program among Python's scripts, which are on PATH only if the virtual environment is activated.
    folders = [*os.get_exec_path(), sysconfig.get_path("scripts")]
    return shutil.which("crdt-fuzz", path=os.pathsep.join(folders)) or "crdt-fuzz"


class _Mistake(Exception):
    """The reason why a class cannot be tested."""


def _fail(message: str) -> NoReturn:
    """Ends the run. No schedule is to blame, so there is nothing to shrink."""
    raise _Mistake(message)


@contextmanager
def _aside() -> Iterator[None]:
    """Runs a check and ignores an exception of the class, which the kit finds again and shrinks."""
    reached = _session.get().reached
    count = len(reached)
    try:
        yield
    except (SystemExit, KeyboardInterrupt, _Mistake):
        raise
    except BaseException:  # noqa: BLE001 - a panic in a Rust extension is no Exception
        return
    finally:
        del reached[count:]


def _event_loop() -> asyncio.AbstractEventLoop:
    import asyncio  # it is slow to load, and most classes do not need it

    session = _session.get()
    if session.loop is None:
        session.loop = asyncio.new_event_loop()
        asyncio.set_event_loop(session.loop)
    return session.loop


def _wait(result: Any) -> Any:
    """The result of a method, which may be async."""
    if type(result) is not CoroutineType:
        return result
    return _event_loop().run_until_complete(result)


def _find_shared(key: int) -> object:
    shared = _session.get().shared or {}
    if key not in shared:
        raise AttributeError("it is defined in a test")
    return shared[key]


def _belongs_to_test(value: object) -> bool:
    """Whether this is a class that pickle cannot find by its name, or a mock, which must go on counting its calls."""
    if not isinstance(value, type):
        mock = sys.modules.get("unittest.mock")
        return mock is not None and isinstance(value, mock.NonCallableMock)
    found: object = sys.modules.get(value.__module__)
    for name in value.__qualname__.split("."):
        found = getattr(found, name, None)
    return found is not value


def _load_lambda(code: bytes, module: str, defaults: Any) -> FunctionType:
    return FunctionType(marshal.loads(code), vars(sys.modules[module]), None, defaults)


class _LambdaPickler(pickle.Pickler):
    """Also copies a lambda that captures no variable, as in `defaultdict(lambda: 0)`, and refers to the classes of a test."""

    def reducer_override(self, value: Any) -> Any:
        shared = _session.get().shared
        if shared is not None and _belongs_to_test(value):
            shared[id(value)] = value
            return _find_shared, (id(value),)
        if isinstance(value, FunctionType) and value.__name__ == "<lambda>" and not value.__closure__:
            return _load_lambda, (marshal.dumps(value.__code__), value.__module__, value.__defaults__)
        return NotImplemented


class _WholePickler(_LambdaPickler):
    """Refuses an object that chooses what to pickle, because it may leave out a cache or a buffer."""

    def reducer_override(self, value: Any) -> Any:
        for name in ("__getstate__", "__reduce__", "__reduce_ex__"):
            module = getattr(getattr(type(value), name, None), "__module__", None)
            if module not in (None, "collections", "dataclasses", "enum", "fractions", "uuid"):
                raise pickle.PicklingError(f"{type(value).__name__} has its own {name}")
        return super().reducer_override(value)


@dataclasses.dataclass
class _Native:
    """A value that pickle cannot copy."""

    value: object
    reason: str


def _pickle_with(pickler: type[pickle.Pickler], value: object) -> bytes | _Native:
    buffer = io.BytesIO()
    try:
        pickler(buffer).dump(value)
    except Exception as error:  # noqa: BLE001 - native objects refuse with all kinds of exceptions
        return _Native(value, str(error))
    return buffer.getvalue()


def _try_freeze(value: object) -> bytes | _Native:
    try:
        return pickle.dumps(value)
    except Exception:  # noqa: BLE001 - the slower pickler reports it, unless a lambda or a class of the test was the cause
        return _pickle_with(_LambdaPickler, value)


def _freeze(value: object) -> bytes:
    """Values are kept as pickles, so that neither their author nor a receiver can change them."""
    frozen = _try_freeze(value)
    if isinstance(frozen, _Native):
        _fail(f"states, commands, deltas and operations must be bytes or work with pickle: {frozen.reason}")
    return frozen


def _thaw(kept: Any) -> Any:
    if isinstance(kept, bytes):
        return pickle.loads(kept)
    if isinstance(kept, _Native):
        return kept.value
    return tuple(kept) if isinstance(kept, list) else kept  # a command that the kit has chosen


def _base64(data: bytes) -> str:
    return b2a_base64(data, newline=False).decode()


def _pack(kept: bytes | _Native) -> list[str]:
    """Bytes have the same form in JavaScript's adapter."""
    if isinstance(kept, _Native):
        _fail(f"a version cannot reach a second build: {kept.reason}; use bytes or plain data")
    value = _thaw(kept)
    return ["bytes", _base64(value)] if type(value) is bytes else ["pickle", _base64(kept)]


def _unpack(packed: list[str]) -> bytes:
    form, text = packed
    data = a2b_base64(text)
    if form == "bytes":
        return _freeze(data)
    if form != "pickle":
        _fail("builds in different languages can only exchange bytes")
    try:
        pickle.loads(data)
    except (ImportError, AttributeError) as error:
        _fail(f"this build lacks a class of the other: {error}; use plain data, with `export_state` and `merge_state`")
    return data


def _plain(value: Any) -> Any:
    """Converts a view or a command to JSON data."""
    kind = type(value)
    if kind is str or kind is bool or value is None or (kind is int and abs(value) < 2**63):
        return value
    if kind is list or kind is tuple:
        return [_plain(item) for item in value]
    if isinstance(value, (dict, Mapping)):
        entries = {key if type(key) is str else str(_plain(key)): _plain(item) for key, item in value.items()}
        return entries if len(entries) == len(value) else sorted(map(_plain, value.items()), key=repr)
    if isinstance(value, (set, AbstractSet)):
        return sorted(map(_plain, value), key=repr)
    if isinstance(value, Enum):
        return f"{kind.__name__}.{value.name or value.value}"
    if isinstance(value, float):
        if math.isnan(value):
            _fail("a view or a command contains NaN, which cannot be compared")
        return _plain(int(value)) if value.is_integer() else value if math.isfinite(value) else str(value)
    if dataclasses.is_dataclass(kind):
        return {kind.__name__: {field.name: _plain(getattr(value, field.name)) for field in dataclasses.fields(value)}}
    if isinstance(value, tuple) and hasattr(value, "_asdict"):
        return {kind.__name__: _plain(value._asdict())}
    if kind.__module__ == "decimal":
        return f"{value.normalize():f}"
    # The kit would round an integer of more than 64 bits.
    if isinstance(value, (int, str, bytes)) or kind.__module__ in ("datetime", "fractions", "uuid"):
        return str(value)
    if isinstance(value, Iterable):
        return [_plain(item) for item in value]
    _fail(f"a view or a command contains a value of the type {kind.__name__}; use plain data, an enum or a dataclass")


class _Internals(reprlib.Repr):
    """Shows the attributes of objects that have no `repr` of their own."""

    def __init__(self) -> None:
        super().__init__()
        self.maxlist = self.maxtuple = self.maxset = self.maxfrozenset = self.maxdict = self.maxstring = self.maxother = 1000

    def attributes(self, value: object, level: int) -> str:
        names = [*getattr(value, "__dict__", ()), *getattr(value, "__slots__", ())]
        return ", ".join(f"{name}={self.repr1(getattr(value, name, None), level - 1)}" for name in names)

    def repr_instance(self, value: Any, level: int) -> str:
        if isinstance(value, Mapping):
            return self.repr_dict(dict(value), level)
        if getattr(type(value), "__repr__", None) is object.__repr__ and level > 0:
            return f"{type(value).__name__}({self.attributes(value, level)})"
        return super().repr_instance(value, level)


def _sample_choices() -> Iterable[list[int]]:
    numbers = random.Random(0)
    return (list(numbers.randbytes(5)) if step else [0] * 5 for step in range(1000))


def _describe(crdt: type, functions: Iterable[str]) -> dict[str, object]:
    settings = {name: _plain(getattr(crdt, name)) for name in ("situations", "options") if hasattr(crdt, name)}
    spec = getattr(crdt, "spec", None)
    return {"name": crdt.__name__, "functions": list(functions), **settings, **({} if spec is None or callable(spec) else {"spec": spec})}


def _check_members(crdt: type, methods: Iterable[str]) -> None:
    """Refuses members that would be ignored. The kit itself notices if a method of a group is missing."""
    names = [name for name in dir(crdt) if not name.startswith("_")]
    for name in [*methods, "options", "situations"]:
        member = inspect.getattr_static(crdt, name, None)
        if name == "invariant" and (inspect.isgeneratorfunction(member) or inspect.isasyncgenfunction(member)):
            _fail(f"{name} must not be a generator")
        if name in ("view", "invariant") and isinstance(member, property):
            _fail(f"{name} must be a method, not a property")
        stands_alone = name in ("invariant", "reborn", "spec", "options", "situations")
        for other in names if name not in names else []:
            likeness = difflib.SequenceMatcher(None, name.replace("_", ""), other.replace("_", "").lower()).ratio()
            if likeness >= (0.85 if stands_alone else 1) and not inspect.isclass(getattr(crdt, other, None)):
                _fail(f"{other} would be ignored; call it {name}, or _{other} if it is not meant for the kit")
    if isinstance(getattr(crdt, "situations", None), str):
        _fail("situations must be a list of strings, not one string")


def _has(crdt: type, *methods: str) -> bool:
    return all(callable(getattr(crdt, method, None)) for method in methods)


def _accepts(function: Callable[..., object], count: int) -> bool:
    try:
        inspect.signature(function).bind(*range(count))
    except TypeError:
        return False
    except ValueError:  # a native function need not have a signature
        return True
    return True


def _dispose(replica: Any) -> None:
    if _has(type(replica), "dispose_replica"):
        _wait(replica.dispose_replica())


@dataclasses.dataclass
class _Slot:
    """Holds a replica, which a method may replace by returning a new instance."""

    crdt: type
    replica: Any

    def change(self, method: str, *args: object) -> None:
        result = _wait(getattr(self.replica, method)(*args))
        if result is None or isinstance(result, bool):
            return
        if not isinstance(result, self.crdt):
            remedy = f"it must change self and return nothing, or return a {self.crdt.__name__}"
            _fail(f"{method} returned a value of the type {type(result).__name__}; {remedy}")
        self.replica = result


class _States:
    """Works on whole states. `merge` may adopt the objects of its argument, so it gets a copy where one can be made."""

    def __init__(self, crdt: Any) -> None:
        self.crdt = crdt
        self.exports = _has(crdt, *_STATE_METHODS)
        self.saves = _has(crdt, "save", "load") and _accepts(crdt.save, 1)
        self.loads_in_place = inspect.isfunction(inspect.getattr_static(crdt, "load", None))
        self.checked_merges = 0

    def can_restart(self) -> bool:
        """A class that works with pickle may have `save` and `load` for its own files, which hold less than a replica."""
        if not self.saves:
            return False
        with _aside():
            replicas = [self.crdt(0), self.crdt(1)]
            is_for_kit = self.saves_whole(*replicas)
            for replica in replicas:
                _dispose(replica)
            return is_for_kit
        return True

    def saves_whole(self, first: Any, second: Any) -> bool:
        frozen = _try_freeze(first)
        if isinstance(frozen, _Native):
            return True
        if self.loads_in_place or inspect.signature(first.save).parameters or not _accepts(self.crdt.load, 1):
            return False
        if frozen != _try_freeze(second) and _try_freeze(_wait(first.save())) == _try_freeze(_wait(second.save())):
            print("crdt_fuzz: save() leaves out the replica's number, so it is not tested", file=sys.stderr)
            return False
        return True

    def load(self, saved: object) -> Any:
        if self.loads_in_place:
            _fail("load must be a class method")
        replica = _wait(self.crdt.load(saved))
        if not isinstance(replica, self.crdt):
            _fail(f"load returned a value of the type {type(replica).__name__}; it must return a {self.crdt.__name__}")
        return replica

    def snapshot(self, replica: Any) -> bytes | _Native:
        state = _try_freeze(("replica", replica))
        if isinstance(state, _Native) and self.saves:
            return _freeze(("saved", _wait(replica.save())))
        return state

    def restore(self, state: bytes) -> tuple[Any, bool]:
        """A replica, and whether to dispose of it. An unpickled one was never constructed, so it owns nothing."""
        form, value = _thaw(state)
        return (self.load(value), True) if form == "saved" else (value, False)

    def merge_snapshot(self, slot: _Slot, state: bytes) -> None:
        other, is_loaded = self.restore(state)
        slot.change("merge", other)
        if self.checked_merges < _CHECKED_MERGES:
            self.checked_merges += 1
            with _aside():
                self.check_unchanged(other, state)
        if is_loaded and other is not slot.replica:
            _dispose(other)

    def check_unchanged(self, other: Any, state: bytes) -> None:
        before, is_loaded = self.restore(state)
        if _plain(_wait(other.view())) != _plain(_wait(before.view())):
            _fail("merge must not change the other replica")
        if is_loaded:
            _dispose(before)

    def merge(self, slot: _Slot, other: _Slot) -> None:
        state = self.snapshot(other.replica)
        if isinstance(state, _Native):
            slot.change("merge", other.replica)
        else:
            self.merge_snapshot(slot, state)

    def export_state(self, slot: _Slot) -> bytes:
        if self.exports:
            return _freeze(_wait(slot.replica.export_state()))
        state = self.snapshot(slot.replica)
        if isinstance(state, _Native):
            remedy = "give the class `export_state()` and `merge_state(state)`"
            _fail(f"a replica cannot be copied to a second build: {state.reason}; {remedy}")
        return state

    def merge_state(self, slot: _Slot, state: bytes) -> None:
        if self.exports:
            slot.change("merge_state", _thaw(state))
        else:
            self.merge_snapshot(slot, state)

    def internals(self, slot: _Slot) -> str:
        if self.saves and isinstance(_try_freeze(slot.replica), _Native):
            return _Internals().repr(_wait(slot.replica.save()))
        return _Internals().attributes(slot.replica, 6)


def _fingerprint(slot: _Slot) -> str | None:
    frozen = _pickle_with(_WholePickler, slot.replica)
    return None if isinstance(frozen, _Native) else hashlib.sha256(frozen).hexdigest()


def _check_edits_show(call: _Functions, untouched: _Slot, slots: list[_Slot]) -> None:
    """Makes edits until the view changes, because a constant view would obey every law."""
    empty = call["view"](untouched)
    for step, choices in enumerate(_sample_choices()):
        me = slots[step % len(slots)]
        neighbour = slots[step % len(slots) - 1]
        now = 1000 * (step + 1)
        command = _freeze(call["command"](me, choices))
        if "edit" in call:
            call["edit"](me, now, command)
        else:
            op = call["prepare"](me, now, command)
            for slot in slots:
                call["effect"](slot, op)
        if call["view"](untouched) != empty:
            _fail("the view of an untouched replica has changed; keep the state in self, not in class attributes or globals")
        if call["view"](me) != empty:
            return
        if "merge" in call:
            call["merge"](me, neighbour)
        elif "merge_state" in call:
            call["merge_state"](me, call["export_state"](neighbour))
        if call["view"](me) != empty:
            return
    _fail(f"the view is still {empty!r} after 1000 edits; view must return the value, and an edit must change it")


def _describe_class(crdt: type, states: _States, functions: _Functions) -> object:
    merges = _has(crdt, "merge")
    # Beside `merge`, a method such as `merge_state` may be a helper.
    methods = _METHODS if merges else _METHODS + _STATE_METHODS
    _check_members(crdt, [*methods, "merge", "dispose_replica"])
    offered = [method for method in methods if _has(crdt, method)]
    offered += ["create", "drop", "internals", "fingerprint", "pack", "unpack"]
    if states.can_restart():
        offered += ["save", "load"]
    if merges:
        offered += _STATE_METHODS
    if merges and (states.exports or "save" not in offered):
        offered.append("merge")
    is_plain = False
    with _aside():
        untouched, *slots = [functions["create"](number) for number in (0, 0, 1, 2, 3)]
        is_plain = functions["fingerprint"](untouched) is not None
        for name in ("situations", "spec"):
            if not hasattr(crdt, name) and hasattr(untouched.replica, name):
                _fail(f"{name} must be a class attribute")
        if not isinstance(getattr(crdt, "spec", None), str):  # a specification reports an edit without effect itself
            _check_edits_show({name: functions[name] for name in offered}, untouched, slots)
        for slot in [untouched, *slots]:
            _dispose(slot.replica)
    description = _describe(crdt, offered)
    options = description.setdefault("options", {})
    # A replica of plain data is a small type, and not the document of a library.
    if isinstance(options, dict):
        options.setdefault("thorough", is_plain)
    return {"protocol": 2, **description}


def _functions(crdt: Any, table: dict[int, object]) -> _Functions:
    """The functions of the protocol. `table` has the values that the kit refers to by number."""
    states = _States(crdt)
    # In Python 3.9, a lock or a queue that a constructor makes belongs to the loop that is current then.
    if any(inspect.iscoroutinefunction(getattr(crdt, name, None)) for name in (*_METHODS, *_STATE_METHODS, "merge", "save", "load")):
        _event_loop()

    def drop(*numbers: int) -> None:
        for number in numbers:
            value = table.pop(number, None)
            if isinstance(value, _Slot):
                _dispose(value.replica)

    def with_command(edit: dict[str, Any]) -> object:
        command = edit["command"]
        kept = table[command["$ref"]] if isinstance(command, dict) else command
        return {**edit, "command": _thaw(kept)}

    functions: _Functions = {
        "describe": lambda _protocol: _describe_class(crdt, states, functions),
        "create": lambda number: _Slot(crdt, crdt(number)),
        "drop": drop,
        "command": lambda slot, choices: _wait(slot.replica.command(Pick(choices))),
        "edit": lambda slot, now, command: slot.change("edit", now, _thaw(command)),
        "view": lambda slot: _plain(_wait(slot.replica.view())),
        "merge": states.merge,
        "export_state": states.export_state,
        "merge_state": states.merge_state,
        "version": lambda slot: _try_freeze(_wait(slot.replica.version())),
        "delta_since": lambda slot, version: _freeze(_wait(slot.replica.delta_since(_thaw(version)))),
        "apply_delta": lambda slot, delta: slot.change("apply_delta", _thaw(delta)),
        "combine_deltas": lambda slot, *deltas: _freeze(_wait(slot.replica.combine_deltas(list(map(_thaw, deltas))))),
        "prepare": lambda slot, now, command: _freeze(_wait(slot.replica.prepare(now, _thaw(command)))),
        "effect": lambda slot, op: slot.change("effect", _thaw(op)),
        "combine_ops": lambda slot, *ops: _freeze(_wait(slot.replica.combine_ops(list(map(_thaw, ops))))),
        "invariant": lambda slot: _plain(_wait(slot.replica.invariant())),
        "reborn": lambda slot, number: slot.change("reborn", number),
        "save": lambda slot: _freeze(_wait(slot.replica.save())),
        "load": lambda saved: _Slot(crdt, states.load(_thaw(saved))),
        "encode": lambda slot: list(_wait(slot.replica.encode())),
        "decode": lambda number, data: _Slot(crdt, _wait(crdt.decode(number, bytes(data)))),
        "spec": lambda history: _plain(_wait(crdt.spec(list(map(with_command, history))))),
        "internals": states.internals,
        "fingerprint": _fingerprint,
        "pack": _pack,
        "unpack": _unpack,
    }
    return functions


def _live_functions(crdt: Any) -> _Functions:
    """The functions of the protocol for live systems. All methods run in one event loop, which goes on between calls."""
    import asyncio  # it is slow to load, and most classes do not need it

    replicas: dict[int, Any] = {}
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()

    async def call(replica: int, method: str, *args: object) -> Any:
        result = getattr(replicas[replica], method)(*args)
        return await result if inspect.isawaitable(result) else result

    async def act(replica: int, method: str, *args: object) -> None:
        await call(replica, method, *args)

    async def start(replica: int, port: int, folder: str) -> None:
        replicas[replica] = crdt()
        await call(replica, "start", replica, port, folder)

    async def view(replica: int) -> object:
        return _plain(await call(replica, "view"))

    async def command(replica: int, choices: list[int]) -> object:
        chosen = await call(replica, "command", Pick(choices))
        # A picture shows the label, and the pickle keeps the types.
        return {"pickle": _base64(_freeze(chosen)), "$label": _plain(chosen)}

    async def edit(replica: int, command: object, expected: object) -> bool:
        if await view(replica) != expected:
            return False
        kept = a2b_base64(command["pickle"]) if isinstance(command, dict) else command
        await call(replica, "edit", _thaw(kept))
        return True

    def in_loop(function: Callable[..., Any]) -> Callable[..., Any]:
        return lambda *args: asyncio.run_coroutine_threadsafe(function(*args), loop).result()

    def describe(_protocol: int) -> object:
        _check_members(crdt, methods)
        if callable(getattr(crdt, "spec", None)):
            _fail("the spec of a live system must be the name of a ready-made one")
        return _describe(crdt, functions)

    methods: _Functions = {
        "start": start,
        "view": view,
        "command": command,
        "edit": edit,
        "saved": lambda replica: call(replica, "saved"),
        **{name: functools.partial(act, method=name) for name in ("disconnect", "reconnect", "kill", "close_view", "open_view")},
    }
    functions = {name: in_loop(function) for name, function in methods.items() if callable(getattr(crdt, name, None))}
    return {**functions, "describe_live": describe}


def _handler(crdt: type, first_call: str) -> Callable[[dict[str, Any]], object]:
    """A function that carries out a request, and returns the result for its reply."""
    if first_call in ("describe_live", "start"):
        live = _live_functions(crdt)
        return lambda request: live[request["call"]](*request["args"])
    return _class_handler(crdt, {})


def _class_handler(crdt: type, table: dict[int, object]) -> Callable[[dict[str, Any]], object]:
    functions = _functions(crdt, table)

    def handle(request: dict[str, Any]) -> object:
        args = [table[arg["$ref"]] if type(arg) is dict else arg for arg in request["args"]]
        result = functions[request["call"]](*args)
        if "keep" not in request:
            return result
        if request["call"] == "command":
            table[request["keep"]] = _freeze(result)
            return _plain(result)
        table[request["keep"]] = result
        return None

    return handle


def _line(reply: object) -> bytes:
    return _encode(reply).encode(errors="backslashreplace") + b"\n"


def _result_reply(result: object, reached: list[str]) -> bytes:
    if reached:
        return _line({"result": result, "reached": reached})
    return _NO_RESULT if result is None else _line({"result": result})


def _error_reply(error: BaseException, crdt: type | None = None) -> bytes:
    if isinstance(error, _Mistake):
        return _line({"fatal": str(error)})
    frames = [
        _Frame(frame.f_code.co_filename, line or 0, frame.f_code.co_name, frame.f_globals.get("__name__", ""))
        for frame, line in traceback.walk_tb(error.__traceback__)
    ]
    origin = frames[-1]
    kind = type(error).__name__
    message = f"{kind}: {error} ({Path(origin.file).name}:{origin.line}, in {origin.function})"
    return _line({"error": message, "type": kind, **_locate(frames[::-1], crdt)})


@dataclasses.dataclass(frozen=True)
class _Frame:
    file: str
    line: int
    function: str
    module: str

    def show(self) -> str:
        path = self.file
        if os.path.isabs(path):
            with suppress(ValueError):  # no path leads to another drive
                path = os.path.relpath(path)
        shown = f"{path}:{self.line}, in {self.function}"
        return shown if len(shown) <= _FRAME_CHARACTERS else "…" + shown[1 - _FRAME_CHARACTERS :]


@functools.cache
def _is_users(file: str) -> bool:
    # Generated and frozen code has a name such as `<string>`, and a Cython module the name of a file that is not there.
    if file.startswith("<") or file.endswith(".pyx"):
        return False
    path = Path(file)
    if path.name.startswith(("crdt-fuzz", "crdt_fuzz")) or {"site-packages", "dist-packages"} & set(path.parts):
        return False
    return not path.is_relative_to(Path(os.__file__).parent)


def _locate(innermost_first: list[_Frame], crdt: type | None) -> dict[str, object]:
    """The line of the user's code that is to blame, and the stack."""
    frames = [frame for frame in innermost_first if frame.module != __name__]
    # These have only run an async method for the adapter.
    while frames and frames[-1].module.startswith(("asyncio.", "concurrent.")):
        frames.pop()
    users = [frame for frame in frames if _is_users(frame.file)]
    shown = frames[:_STACK_FRAMES]
    if not users:
        return {"stack": [frame.show() for frame in shown]}
    blamed = next((frame for frame in users if crdt and frame.module == crdt.__module__), users[0])
    if blamed not in shown:
        shown[-1] = blamed
    located: dict[str, object] = {"place": _place_of(blamed), "stack": [frame.show() for frame in shown]}
    # One line of the class may call all of the app's own modules.
    if users[0].file != blamed.file:
        located["cause"] = _place_of(users[0])
    return located


def _place_of(frame: _Frame) -> dict[str, object]:
    """A formatter may have wrapped the statement, so its code goes on until its brackets are closed."""
    parts = []
    depth = 0
    for line in range(frame.line, frame.line + _STATEMENT_LINES):
        text = linecache.getline(frame.file, line).strip()
        parts.append(text)
        # Brackets in strings and comments do not count.
        bare = re.sub(r"""(["'])(?:\\.|[^\\])*?\1|#.*""", "", text)
        depth += sum(map(bare.count, "([{")) - sum(map(bare.count, ")]}"))
        if depth <= 0:
            break
    place: dict[str, object] = {"file": Path(frame.file).name, "line": frame.line}
    if code := " ".join(parts).strip():
        place["code"] = code
    return place


def _answer(crdt: type, handle: Callable[[dict[str, Any]], object], requests: list[Any], replies: BinaryIO) -> None:
    reached = _session.get().reached
    flush_at = monotonic() + _FLUSH_SECONDS
    for request in requests:
        reached.clear()
        try:
            reply = _result_reply(handle(request), reached)
        except (SystemExit, KeyboardInterrupt):
            raise
        except BaseException as error:  # noqa: BLE001 - a panic in a Rust extension is no Exception, and is shrunk like one
            reply = _error_reply(error, crdt)
            flush_at = -math.inf  # the next call may crash on the damaged replica, which must not hide this error
        replies.write(reply)
        if monotonic() >= flush_at:
            replies.flush()
            flush_at = monotonic() + _FLUSH_SECONDS
    replies.flush()


def _read_requests(read: Callable[[], bytes]) -> Iterator[list[Any]]:
    unfinished = b""
    while chunk := read():
        lines, _, unfinished = (unfinished + chunk).rpartition(b"\n")
        if lines:
            yield json.loads(b"[" + lines.replace(b"\n", b",") + b"]")


def _read_input() -> bytes:
    return os.read(0, _CHUNK_BYTES)


class _Connection:
    """Serves a class in the test's process. It has a thread, so that the test outlasts a hang, and may have an event loop itself."""

    def __init__(self, crdt: type, link: socket.socket) -> None:
        self.crdt = crdt
        self.link = link
        self.chunks: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        self.session = _Session(shared={})
        # An interruption is meant for a method that hangs, and must not hit the cleanup.
        self.lock = threading.Lock()
        self.is_answering = True
        # The class sees the test's context variables.
        self.thread = threading.Thread(target=copy_context().run, args=[self.serve], name="crdt-fuzz", daemon=True)
        self.thread.start()

    def serve(self) -> None:
        _session.set(self.session)
        table: dict[int, object] = {}
        # The kit kills a relay whenever it has no more use for it, so a broken socket is no failure.
        with suppress(SystemExit, OSError):
            try:
                self.answer(table)
            finally:
                with self.lock:
                    self.is_answering = False
        with suppress(OSError):
            # If the class has called `sys.exit`, this ends the relay, which the kit takes for a crash.
            self.link.shutdown(socket.SHUT_WR)
        self.clean_up(table)

    def answer(self, table: dict[int, object]) -> None:
        handle = _class_handler(self.crdt, table)
        with io.BufferedWriter(self.link.makefile("wb", buffering=0), _CHUNK_BYTES) as replies:
            for requests in _read_requests(self.chunks.get):
                _answer(self.crdt, handle, requests, replies)

    def clean_up(self, table: dict[int, object]) -> None:
        """Frees what the end of a process would, since the test's process goes on."""
        for value in table.values():
            if isinstance(value, _Slot):
                with _aside():
                    _dispose(value.replica)
        loop = self.session.loop
        if loop is not None:
            import asyncio

            tasks = asyncio.all_tasks(loop)
            for task in tasks:
                task.cancel()
            if tasks:
                loop.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
            loop.close()

    def receive(self) -> bool:
        """Passes input on to the thread, and returns whether more can come."""
        try:
            chunk = self.link.recv(_CHUNK_BYTES)
        except OSError:
            return False
        self.chunks.put(chunk)
        return bool(chunk)

    def close(self) -> None:
        self.chunks.put(b"")
        self.thread.join(_GRACE_SECONDS)
        with self.lock:
            if self.is_answering:
                self.interrupt()
        self.thread.join(_GRACE_SECONDS)
        self.link.close()

    def interrupt(self) -> None:
        """Ends a method that hangs. One that is stuck in native code goes on until that returns."""
        import ctypes  # only CPython's C interface can raise an exception in another thread

        if hasattr(ctypes, "pythonapi") and self.thread.ident is not None:
            ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(self.thread.ident), ctypes.py_object(SystemExit))
        # An idle loop runs no code, and so would not see the exception.
        if self.session.loop is not None:
            with suppress(RuntimeError):  # it has just been closed
                self.session.loop.call_soon_threadsafe(lambda: None)


def _host(crdt: type, listener: socket.socket, kit: subprocess.Popen[bytes]) -> None:
    """Takes the connections of relays until the kit has ended. It reads for their threads, and so notices if the kit gives one up."""
    with selectors.DefaultSelector() as selector:
        selector.register(listener, selectors.EVENT_READ)
        try:
            while kit.poll() is None:
                for key, _events in selector.select(_POLL_SECONDS):
                    if key.fileobj is listener:
                        link, _address = listener.accept()
                        link.settimeout(None)  # the test may have set a default
                        selector.register(link, selectors.EVENT_READ, _Connection(crdt, link))
                    elif not key.data.receive():
                        selector.unregister(key.fileobj)
                        key.data.close()
        finally:
            # A kit that is still running would save the end of its connections as a crash of the class.
            kit.terminate()
            kit.wait()
            for key in selector.get_map().values():
                if key.fileobj is not listener:
                    key.data.close()


def _relay(address: str) -> None:
    """Connects the standard streams to `_host`, until either side ends."""
    with socket.socket(socket.AF_UNIX) as link:
        try:
            link.connect(address)
        except OSError as error:
            sys.exit(f"crdt_fuzz: the test that runs the class is gone: {error}")

        def pass_requests() -> None:
            with suppress(OSError):
                while chunk := _read_input():
                    link.sendall(chunk)
                link.shutdown(socket.SHUT_RDWR)

        threading.Thread(target=pass_requests, daemon=True).start()
        with suppress(OSError):
            while chunk := link.recv(_CHUNK_BYTES):
                sys.stdout.buffer.write(chunk)
                sys.stdout.buffer.flush()


def _import_class(module: str, name: str) -> Any:
    sys.modules["crdt_fuzz"] = sys.modules[__name__]
    if module.endswith(".py"):
        if not Path(module).is_file():
            _fail(f"there is no file {module}")
        sys.path.insert(0, str(Path(module).resolve().parent))
        module = Path(module).stem
    else:
        sys.path.insert(0, os.getcwd())
    crdt: Any = importlib.import_module(module)
    for part in name.split("."):
        crdt = getattr(crdt, part, None) or _fail(f"{module} has no class {name} at its top level")
    return crdt


def _serve(module: str, name: str) -> None:
    # Only replies may reach standard output, so whatever the class prints goes to standard error.
    replies = os.fdopen(os.dup(1), "wb", buffering=_CHUNK_BYTES)
    os.dup2(2, 1)
    sys.stdout = sys.stderr
    handle = None
    try:
        for requests in _read_requests(_read_input):
            if handle is None:
                crdt = _import_class(module, name)
                handle = _handler(crdt, requests[0]["call"])
            _answer(crdt, handle, requests, replies)
    except _Mistake as mistake:
        replies.write(_error_reply(mistake))
        replies.flush()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: crdt-fuzz external -- python3 crdt_fuzz.py MODULE CLASS")
    if sys.argv[1] == "--relay":
        _relay(sys.argv[2])
    else:
        _serve(sys.argv[1], sys.argv[2])
