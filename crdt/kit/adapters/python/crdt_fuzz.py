"""Connects a Python class to `crdt-fuzz external`, which tests that its replicas converge.

The class needs `__init__(replica)`, `command(pick)`, `edit(now, command)`, `merge(other)` and `view()`.
`export_state()` and `merge_state(state)` can replace `merge`.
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
import marshal
import math
import os
import pickle
import random
import reprlib
import shutil
import subprocess
import sys
import sysconfig
import threading
import traceback
from binascii import a2b_base64, b2a_base64
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import contextmanager
from enum import Enum
from pathlib import Path
from time import monotonic
from types import FunctionType
from typing import Any, BinaryIO, NoReturn, TypeVar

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

_reached: list[str] = []
_encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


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
    if situation not in _reached:
        _reached.append(situation)


def check(crdt: type, *options: str) -> None:
    """Tests a class, and raises AssertionError with the picture if it is wrong. `options` go to `crdt-fuzz external`.

    A crash, a hang or a mistake in the class raises RuntimeError with the report.
    """
    __tracebackhide__ = True  # pytest then shows the caller instead of this function
    module = crdt.__module__ if "." in crdt.__module__ else inspect.getfile(crdt)
    program = os.environ.get("CRDT_FUZZ_BIN") or _find_program()
    command = [program, "external", *options, "--", sys.executable, __file__, module, crdt.__qualname__]
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    try:
        run = subprocess.run(command, env=env, capture_output=True, encoding="utf-8", errors="replace", check=False)
    except FileNotFoundError:
        raise RuntimeError(f"cannot find {program}: install it, or set CRDT_FUZZ_BIN to its path") from None
    if run.returncode != 0:
        error = AssertionError if run.returncode == 1 else RuntimeError
        summary, law, picture = run.stdout.partition("law broken:")
        raise error(f"{law}{picture}{summary}{run.stderr[-10_000:]}".strip())
    print(run.stdout, end="")
    print(run.stderr[-10_000:], end="", file=sys.stderr)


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
    count = len(_reached)
    try:
        yield
    except (SystemExit, KeyboardInterrupt, _Mistake):
        raise
    except BaseException:  # noqa: BLE001 - a panic in a Rust extension is no Exception
        return
    finally:
        del _reached[count:]


def _load_lambda(code: bytes, module: str, defaults: Any) -> FunctionType:
    return FunctionType(marshal.loads(code), vars(sys.modules[module]), None, defaults)


class _LambdaPickler(pickle.Pickler):
    """Also copies a lambda that captures no variable, as in `defaultdict(lambda: 0)`."""

    def reducer_override(self, value: Any) -> Any:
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
    except Exception:  # noqa: BLE001 - the slower pickler reports it, unless a lambda was the cause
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


def _check_members(crdt: type, methods: Iterable[str], may_be_async: bool = False) -> None:
    """Refuses members that would be ignored. The kit itself notices if a method of a group is missing."""
    names = [name for name in dir(crdt) if not name.startswith("_")]
    for name in [*methods, "options", "situations"]:
        member = inspect.getattr_static(crdt, name, None)
        is_async = inspect.iscoroutinefunction(getattr(crdt, name, None))
        if (is_async and not may_be_async) or (name == "invariant" and inspect.isgeneratorfunction(member)):
            _fail(f"{name} must not be async or a generator")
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
        replica.dispose_replica()


@dataclasses.dataclass
class _Slot:
    """Holds a replica, which a method may replace by returning a new instance."""

    crdt: type
    replica: Any

    def change(self, method: str, *args: object) -> None:
        result = getattr(self.replica, method)(*args)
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
        if frozen != _try_freeze(second) and _try_freeze(first.save()) == _try_freeze(second.save()):
            print("crdt_fuzz: save() leaves out the replica's number, so it is not tested", file=sys.stderr)
            return False
        return True

    def load(self, saved: object) -> Any:
        if self.loads_in_place:
            _fail("load must be a class method")
        replica = self.crdt.load(saved)
        if not isinstance(replica, self.crdt):
            _fail(f"load returned a value of the type {type(replica).__name__}; it must return a {self.crdt.__name__}")
        return replica

    def snapshot(self, replica: Any) -> bytes | _Native:
        state = _try_freeze(("replica", replica))
        if isinstance(state, _Native) and self.saves:
            return _freeze(("saved", replica.save()))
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
        if _plain(other.view()) != _plain(before.view()):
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
            return _freeze(slot.replica.export_state())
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
            return _Internals().repr(slot.replica.save())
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
        "command": lambda slot, choices: slot.replica.command(Pick(choices)),
        "edit": lambda slot, now, command: slot.change("edit", now, _thaw(command)),
        "view": lambda slot: _plain(slot.replica.view()),
        "merge": states.merge,
        "export_state": states.export_state,
        "merge_state": states.merge_state,
        "version": lambda slot: _try_freeze(slot.replica.version()),
        "delta_since": lambda slot, version: _freeze(slot.replica.delta_since(_thaw(version))),
        "apply_delta": lambda slot, delta: slot.change("apply_delta", _thaw(delta)),
        "combine_deltas": lambda slot, *deltas: _freeze(slot.replica.combine_deltas(list(map(_thaw, deltas)))),
        "prepare": lambda slot, now, command: _freeze(slot.replica.prepare(now, _thaw(command))),
        "effect": lambda slot, op: slot.change("effect", _thaw(op)),
        "combine_ops": lambda slot, *ops: _freeze(slot.replica.combine_ops(list(map(_thaw, ops)))),
        "invariant": lambda slot: _plain(slot.replica.invariant()),
        "reborn": lambda slot, number: slot.change("reborn", number),
        "save": lambda slot: _freeze(slot.replica.save()),
        "load": lambda saved: _Slot(crdt, states.load(_thaw(saved))),
        "encode": lambda slot: list(slot.replica.encode()),
        "decode": lambda number, data: _Slot(crdt, crdt.decode(number, bytes(data))),
        "spec": lambda history: _plain(crdt.spec(list(map(with_command, history)))),
        "internals": states.internals,
        "fingerprint": _fingerprint,
        "pack": _pack,
        "unpack": _unpack,
    }
    return functions


def _live_functions(crdt: Any) -> _Functions:
    """The functions of the protocol for live systems. All methods run in one event loop, which goes on between calls."""
    import asyncio  # it is slow to load, and only live systems need it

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
        _check_members(crdt, methods, may_be_async=True)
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
    table: dict[int, object] = {}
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


def _result_reply(result: object) -> bytes:
    if _reached:
        return _line({"result": result, "reached": _reached})
    return _NO_RESULT if result is None else _line({"result": result})


def _error_reply(error: BaseException) -> bytes:
    if isinstance(error, _Mistake):
        return _line({"fatal": str(error)})
    frame = traceback.extract_tb(error.__traceback__)[-1]
    place = f"{Path(frame.filename).name}:{frame.lineno}, in {frame.name}"
    return _line({"error": f"{type(error).__name__}: {error} ({place})"})


def _answer(handle: Callable[[dict[str, Any]], object], requests: list[Any], replies: BinaryIO) -> None:
    flush_at = monotonic() + _FLUSH_SECONDS
    for request in requests:
        _reached.clear()
        try:
            reply = _result_reply(handle(request))
        except (SystemExit, KeyboardInterrupt):
            raise
        except BaseException as error:  # noqa: BLE001 - a panic in a Rust extension is no Exception, and is shrunk like one
            reply = _error_reply(error)
            flush_at = -math.inf  # the next call may crash on the damaged replica, which must not hide this error
        replies.write(reply)
        if monotonic() >= flush_at:
            replies.flush()
            flush_at = monotonic() + _FLUSH_SECONDS
    replies.flush()


def _read_requests() -> Iterator[list[Any]]:
    unfinished = b""
    while chunk := os.read(0, 1 << 16):
        lines, _, unfinished = (unfinished + chunk).rpartition(b"\n")
        if lines:
            yield json.loads(b"[" + lines.replace(b"\n", b",") + b"]")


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
    replies = os.fdopen(os.dup(1), "wb", buffering=1 << 16)
    os.dup2(2, 1)
    sys.stdout = sys.stderr
    handle = None
    try:
        for requests in _read_requests():
            if handle is None:
                handle = _handler(_import_class(module, name), requests[0]["call"])
            _answer(handle, requests, replies)
    except _Mistake as mistake:
        replies.write(_error_reply(mistake))
        replies.flush()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: crdt-fuzz external -- python3 crdt_fuzz.py MODULE CLASS")
    _serve(sys.argv[1], sys.argv[2])
