"""Connects a Python class to `crdt-fuzz external`, which tests that its replicas converge.

The class needs `__init__(replica)`, `command(pick)`, `edit(now, command)`, `merge(other)` and `view()`.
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
import subprocess
import sys
import threading
import traceback
from binascii import a2b_base64, b2a_base64
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import contextmanager
from enum import Enum
from pathlib import Path
from types import FunctionType
from typing import Any, NoReturn, TypeVar

T = TypeVar("T")
_Functions = dict[str, Callable[..., Any]]

_COPY_HINT = "For states, give the class `save()` and a class method `load(saved)`, which convert a replica to plain data and back."
# A state that begins with this holds the result of `save`. Base64 has no colon.
_SAVED = "saved:"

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
    """Tests a class, and raises AssertionError with the picture if it is wrong. `options` go to `crdt-fuzz external`."""
    __tracebackhide__ = True  # pytest then shows the caller instead of this function
    module = crdt.__module__ if "." in crdt.__module__ else inspect.getfile(crdt)
    program = os.environ.get("CRDT_FUZZ_BIN", "crdt-fuzz")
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


def _fail(message: str) -> NoReturn:
    """Ends the run because the class cannot be tested. No schedule is to blame, so there is nothing to shrink."""
    sys.exit(f"crdt_fuzz: {message}")


@contextmanager
def _ignoring_errors() -> Iterator[None]:
    try:
        yield
    except (SystemExit, KeyboardInterrupt):
        raise
    except BaseException:  # noqa: BLE001 - a panic in a Rust extension is no Exception
        return


def _load_lambda(code: bytes, module: str, defaults: Any) -> FunctionType:
    return FunctionType(marshal.loads(code), vars(sys.modules[module]), None, defaults)


class _LambdaPickler(pickle.Pickler):
    """Also copies a lambda that captures no variable, as in `defaultdict(lambda: 0)`."""

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, FunctionType) and value.__name__ == "<lambda>" and not value.__closure__:
            return _load_lambda, (marshal.dumps(value.__code__), value.__module__, value.__defaults__)
        return NotImplemented


def _pickle(value: object) -> str:
    try:
        data = pickle.dumps(value)
    except (pickle.PicklingError, AttributeError, TypeError):
        buffer = io.BytesIO()
        _LambdaPickler(buffer).dump(value)
        data = buffer.getvalue()
    return b2a_base64(data, newline=False).decode()


def _pack(value: object) -> str:
    try:
        return _pickle(value)
    except (pickle.PicklingError, AttributeError, TypeError) as error:
        _fail(f"states, commands, deltas and operations must work with pickle: {error}. {_COPY_HINT}")


def _unpack(text: str) -> Any:
    return pickle.loads(a2b_base64(text))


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


def _pack_command(command: object) -> dict[str, object]:
    """A picture shows the label, and the pickle keeps the types."""
    return {"pickle": _pack(command), "$label": _plain(command)}


def _unpack_command(command: Any) -> Any:
    if isinstance(command, dict):
        return _unpack(command["pickle"])
    return tuple(command) if isinstance(command, list) else command  # the kit has chosen it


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


def _describe(crdt: type, functions: Iterable[str]) -> object:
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


def _check_edits_show(call: _Functions) -> None:
    """Makes edits until the view changes, because a constant view would obey every law."""
    states = [call["create"](replica) for replica in range(4)]
    first, empty = states[0], call["view"](states[0])
    for step, choices in enumerate(_sample_choices()):
        me, now = step % 4, 1000 * (step + 1)
        command = call["command"](states[me], choices)
        if "edit" in call:
            edited = call["edit"](states[me], now, command)
        else:
            op = call["prepare"](states[me], now, command)
            states = [call["effect"](state, op) for state in states]
            edited = states[me]
        if call["view"](first) != empty:
            _fail("the view of an untouched replica has changed; keep the state in self, not in class attributes or globals")
        if call["view"](edited) != empty:
            return
        states[me] = call["merge"](edited, states[me - 1]) if "edit" in call else edited
        if call["view"](states[me]) != empty:
            return
    _fail(f"the view is still {empty!r} after 1000 edits; view must return the value, and an edit must change it")


def _functions(crdt: Any) -> _Functions:
    """The functions of the protocol. Each works on a copy, so the methods may change `self`."""
    checked_merges = 0
    has_save = callable(getattr(crdt, "save", None)) and callable(getattr(crdt, "load", None))

    def save(replica: Any) -> str:
        if not has_save:
            return _pack(replica)
        # Pickle comes first, because a class may have these methods for its own files, which need not hold a whole replica.
        with _ignoring_errors():
            return _pickle(replica)
        return _SAVED + _pack(replica.save())

    def load(state: str) -> Any:
        if not state.startswith(_SAVED):
            return _unpack(state)
        if inspect.isfunction(inspect.getattr_static(crdt, "load")):
            _fail("load must be a class method")
        replica = crdt.load(_unpack(state.removeprefix(_SAVED)))
        if not isinstance(replica, crdt):
            _fail(f"load returned a value of the type {type(replica).__name__}; it must return a {crdt.__name__}")
        return replica

    def change(method: str, state: str, *args: object) -> str:
        replica = load(state)
        result = getattr(replica, method)(*args)
        if result is None or isinstance(result, bool):
            return save(replica)
        if not isinstance(result, crdt):
            _fail(f"{method} returned a value of the type {type(result).__name__}; it must change self and return nothing, or return a {crdt.__name__}")
        return save(result)

    def merge(state: str, other_state: str) -> str:
        nonlocal checked_merges
        other = load(other_state)
        merged = change("merge", state, other)
        if checked_merges < 200:  # checking all of them would be slow
            checked_merges += 1
            count = len(_reached)
            with _ignoring_errors():  # the kit reports it when it asks for the view
                if _plain(other.view()) != _plain(load(other_state).view()):
                    _fail("merge must not change the other replica")
            del _reached[count:]
        return merged

    # The protocol's `prepare` cannot change the state, so the operation carries the change to its author's `effect`.
    def prepare(state: str, now: int, command: object) -> list[str]:
        replica = load(state)
        op, after = _pack(replica.prepare(now, _unpack_command(command))), save(replica)
        return [op] if after == state else [op, state, after]

    def effect(state: str, op: list[str]) -> str:
        return change("effect", op[2] if op[1:2] == [state] else state, _unpack(op[0]))

    def internals(state: str) -> str:
        if state.startswith(_SAVED):
            return _Internals().repr(_unpack(state.removeprefix(_SAVED)))
        return _Internals().attributes(_unpack(state), 6)

    def describe(_protocol: int) -> object:
        _check_members(crdt, methods)
        with _ignoring_errors():  # the kit finds it again, and shrinks its schedule
            for name in ("situations", "spec"):
                if not hasattr(crdt, name) and hasattr(crdt(0), name):
                    _fail(f"{name} must be a class attribute")
            if not isinstance(getattr(crdt, "spec", None), str):  # a specification reports an edit without effect itself
                _check_edits_show(functions)
        _reached.clear()
        return _describe(crdt, functions)

    methods: _Functions = {
        "command": lambda state, choices: _pack_command(load(state).command(Pick(choices))),
        "edit": lambda state, now, command: change("edit", state, now, _unpack_command(command)),
        "merge": merge,
        "view": lambda state: _plain(load(state).view()),
        "version": lambda state: _pack(load(state).version()),
        "delta_since": lambda state, version: _pack(load(state).delta_since(_unpack(version))),
        "apply_delta": lambda state, delta: change("apply_delta", state, _unpack(delta)),
        "prepare": prepare,
        "effect": effect,
        "invariant": lambda state: _plain(load(state).invariant()),
        "reborn": lambda state, replica: change("reborn", state, replica),
        "encode": lambda state: list(load(state).encode()),
        "decode": lambda replica, data: save(crdt.decode(replica, bytes(data))),
        "spec": lambda history: _plain(crdt.spec([{**edit, "command": _unpack_command(edit["command"])} for edit in history])),
    }
    functions = {name: function for name, function in methods.items() if callable(getattr(crdt, name, None))}
    functions["create"] = lambda replica: save(crdt(replica))
    functions["internals"] = internals
    return {**functions, "describe": describe}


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
        return _pack_command(await call(replica, "command", Pick(choices)))

    async def edit(replica: int, command: object, expected: object) -> bool:
        if await view(replica) != expected:
            return False
        await call(replica, "edit", _unpack_command(command))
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


def _answer(functions: _Functions, request: dict[str, Any]) -> str:
    _reached.clear()
    try:
        reply = '{"result":' + _encode(functions[request["call"]](*request["args"]))
    except (SystemExit, KeyboardInterrupt):
        raise
    except BaseException as error:  # noqa: BLE001 - a panic in a Rust extension is no Exception, and is shrunk like one
        frame = traceback.extract_tb(error.__traceback__)[-1]
        place = f"{Path(frame.filename).name}:{frame.lineno}, in {frame.name}"
        return _encode({"error": f"{type(error).__name__}: {error} ({place})"})
    return f'{reply},"reached":{_encode(_reached)}}}' if _reached else reply + "}"


def _serve(module: str, name: str) -> None:
    # Only replies may reach standard output, so whatever the class prints goes to standard error.
    replies = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)
    sys.stdout = sys.stderr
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
    functions: _Functions = {}
    unfinished = b""
    while chunk := os.read(0, 1 << 16):
        *lines, unfinished = (unfinished + chunk).split(b"\n")
        requests = json.loads(b"[" + b",".join(lines) + b"]")
        if requests and not functions:
            functions = _live_functions(crdt) if requests[0]["call"] in ("describe_live", "start") else _functions(crdt)
        replies.write("".join([_answer(functions, request) + "\n" for request in requests]).encode(errors="backslashreplace"))
        replies.flush()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: crdt-fuzz external -- python3 crdt_fuzz.py MODULE CLASS")
    _serve(sys.argv[1], sys.argv[2])
