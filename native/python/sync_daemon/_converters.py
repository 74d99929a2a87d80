"""Builds the converters between an app's types and JSON, from its type hints.

Both directions check the types, because one wrong value would make its record unreadable on every device.
"""

import dataclasses
import re
import typing
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from enum import Enum
from functools import cache, cached_property
from types import UnionType
from typing import Any, Literal, NamedTuple, Protocol, Union

from ._records import Hidden
from ._scalars import SCALARS, Convert, Misfit, expected, tagged_scalar, untag


class Reading:
    """What the converters share while they read one value."""

    def __init__(self) -> None:
        self.hidden: list[Hidden] = []
        # Inside an element or an alternative of a union, a field that does not fit makes all of that unfit.
        self.strict_depth = 0


reading: ContextVar[Reading] = ContextVar("reading")

_INTEGER = re.compile("0|-?[1-9][0-9]{0,18}")


@contextmanager
def _strictly() -> Iterator[None]:
    present = reading.get()
    present.strict_depth += 1
    try:
        yield
    finally:
        present.strict_depth -= 1


class Converter(Protocol):
    @property
    def read(self) -> Convert: ...

    @property
    def write(self) -> Convert: ...


class _Pair(NamedTuple):
    read: Convert
    write: Convert


def converter_for(hint: Any) -> Converter:
    """Raises `TypeError` for a type that no document can hold."""
    origin, arguments = typing.get_origin(hint) or hint, typing.get_args(hint)
    if hint is None:
        return converter_for(type(None))
    if hint is Any or hint is object:
        return _Pair(_read_any, _write_any)
    if origin in SCALARS:
        return _Pair(*SCALARS[origin])
    if origin is Union or origin is UnionType:
        return _Union(arguments)
    if origin is Literal:
        return _Choice(arguments)
    if origin is tuple and arguments and arguments[-1] is not Ellipsis:
        return _Tuple(arguments)
    if origin in (list, Sequence, tuple, set, frozenset):
        return _Collection(list if origin is Sequence else origin, arguments[0] if arguments else Any)
    if origin in (dict, Mapping):
        return _Dict(*arguments or (str, Any))
    if isinstance(hint, type) and issubclass(hint, Enum):
        return _Choice(tuple(hint))
    if isinstance(hint, type) and _is_record(hint):
        return _record_of(hint)
    # These are the types behind `NewType` and behind the `type` statement.
    for attribute in ("__supertype__", "__value__"):
        if hasattr(hint, attribute):
            return converter_for(getattr(hint, attribute))
    raise TypeError(f"a document cannot hold the type {hint!r}")


def _is_record(kind: type) -> bool:
    is_named_tuple = issubclass(kind, tuple) and hasattr(kind, "_fields")
    return dataclasses.is_dataclass(kind) or typing.is_typeddict(kind) or is_named_tuple


def _write_under(key: object, write: Convert, value: Any) -> Any:
    try:
        return write(value)
    except Misfit as misfit:
        misfit.under(key)
        raise


def _hide(value: Any, misfit: Misfit) -> None:
    reading.get().hidden.append(Hidden(_read_any(value), str(misfit)))


class _Collection:
    def __init__(self, kind: type, element: Any) -> None:
        self._kind = kind
        self._element = converter_for(element)

    def read(self, value: Any) -> Any:
        if not isinstance(value, list):
            raise expected("a list", value)
        read, elements = self._element.read, []
        with _strictly():
            for element in value:
                try:
                    elements.append(read(element))
                except Misfit as misfit:
                    _hide(element, misfit)
        return self._kind(elements)

    def write(self, value: Any) -> Any:
        if not isinstance(value, list | tuple | set | frozenset):
            raise expected(f"a {self._kind.__name__}", value)
        write = self._element.write
        elements = [_write_under(index, write, element) for index, element in enumerate(value)]
        # A set's order differs between runs, and all devices must write the same initial content.
        if isinstance(value, set | frozenset):
            elements.sort(key=repr)
        return elements


class _Tuple:
    def __init__(self, elements: tuple[Any, ...]) -> None:
        self._elements = [converter_for(element) for element in elements]

    def _pairs(self, value: Any) -> list[tuple[Converter, Any]]:
        if not isinstance(value, list | tuple) or len(value) != len(self._elements):
            raise expected(f"{len(self._elements)} elements", value)
        return list(zip(self._elements, value))

    def read(self, value: Any) -> Any:
        return tuple(converter.read(element) for converter, element in self._pairs(value))

    def write(self, value: Any) -> Any:
        return [converter.write(element) for converter, element in self._pairs(value)]


class _Dict:
    def __init__(self, key: Any, entry: Any) -> None:
        self._key = converter_for(key)
        self._entry = converter_for(entry)

    def read(self, value: Any) -> Any:
        if not isinstance(untag(value), dict):
            raise expected("a dict", value)
        is_escaped = tagged_scalar(value) is not None
        read, entries = self._entry.read, {}
        with _strictly():
            for key, entry in value.items():
                try:
                    entries[self._read_key(key[1:] if is_escaped else key)] = read(entry)
                except Misfit as misfit:
                    _hide(entry, misfit)
        return entries

    def _read_key(self, key: str) -> Any:
        try:
            return self._key.read(key)
        except Misfit:
            # An integer key is stored as its digits.
            if not _INTEGER.fullmatch(key):
                raise
            return self._key.read(int(key))

    def _write_key(self, key: Any) -> str:
        stored = _write_under(key, self._key.write, key)
        if isinstance(stored, bool) or not isinstance(stored, str | int):
            raise expected("a key that is stored as a string or an integer", key)
        return stored if isinstance(stored, str) else str(stored)

    def write(self, value: Any) -> Any:
        if not isinstance(value, Mapping):
            raise expected("a dict", value)
        write = self._entry.write
        entries = {self._write_key(key): _write_under(key, write, entry) for key, entry in value.items()}
        if tagged_scalar(entries) is not None:
            return {f"${key}": entry for key, entry in entries.items()}
        return entries


class _Choice:
    """An enum or a `Literal`."""

    def __init__(self, choices: tuple[Any, ...]) -> None:
        self._choices = [(choice, choice.value if isinstance(choice, Enum) else choice) for choice in choices]

    def read(self, value: Any) -> Any:
        for choice, stored in self._choices:
            if stored == value:
                return choice
        raise expected(f"one of {[stored for _, stored in self._choices]}", value)

    def write(self, value: Any) -> Any:
        for choice, stored in self._choices:
            if choice == value:
                return stored
        raise expected(f"one of {[choice for choice, _ in self._choices]}", value)


class _Union:
    """Takes the first alternative that fits."""

    def __init__(self, alternatives: tuple[Any, ...]) -> None:
        self._allows_none = type(None) in alternatives
        converters = [converter_for(alternative) for alternative in alternatives if alternative is not type(None)]
        self._reads = [converter.read for converter in converters]
        self._writes = [converter.write for converter in converters]

    def read(self, value: Any) -> Any:
        if len(self._reads) == 1:
            return self._first_fit(self._reads, value)
        with _strictly():
            return self._first_fit(self._reads, value)

    def write(self, value: Any) -> Any:
        return self._first_fit(self._writes, value)

    def _first_fit(self, conversions: list[Convert], value: Any) -> Any:
        if value is None and self._allows_none:
            return None
        misfits = []
        for convert in conversions:
            try:
                return convert(value)
            except Misfit as misfit:
                misfits.append(misfit)
        if len(misfits) == 1:
            raise misfits[0]
        raise Misfit(f"no alternative of the union fits ({'; '.join(map(str, misfits))})")


class _Field(NamedTuple):
    name: str
    key: str
    read: Convert
    write: Convert
    has_default: bool
    omits_none: bool


def _declared_fields(kind: Any) -> list[tuple[str, bool, Mapping[str, Any]]]:
    """The name of each field, whether it may be left out, and its metadata."""
    if typing.is_typeddict(kind):
        return [(name, name in kind.__optional_keys__, {}) for name in kind.__annotations__]
    if not dataclasses.is_dataclass(kind):
        return [(name, name in kind._field_defaults, {}) for name in kind._fields]
    fields: list[tuple[str, bool, Mapping[str, Any]]] = []
    for field in dataclasses.fields(kind):
        if field.init:
            has_default = field.default is not dataclasses.MISSING or field.default_factory is not dataclasses.MISSING
            fields.append((field.name, has_default, field.metadata))
    return fields


class _Record:
    """A dataclass, a `TypedDict` or a `NamedTuple`. It ignores unknown keys, and reads an absent one as its default or like null."""

    def __init__(self, kind: Any) -> None:
        self._kind = kind
        self._is_dict = typing.is_typeddict(kind)

    # The fields are looked at on first use, because a record may contain itself.
    @cached_property
    def _fields(self) -> list[_Field]:
        hints = typing.get_type_hints(self._kind)
        fields = []
        for name, has_default, metadata in _declared_fields(self._kind):
            converter = converter_for(hints[name])
            key, omits_none = metadata.get("key", name), metadata.get("omit_none", False)
            fields.append(_Field(name, key, converter.read, converter.write, has_default, omits_none))
        return fields

    def read(self, value: Any) -> Any:
        if not isinstance(value, dict):
            raise expected(f"a {self._kind.__name__}", value)
        arguments = {}
        for name, key, read, _, has_default, _ in self._fields:
            try:
                if key in value or not has_default:
                    arguments[name] = read(value.get(key))
            except Misfit as misfit:
                misfit.under(key)
                # Outside a collection, nothing smaller than the whole document could be left out instead of the field.
                if reading.get().strict_depth > 0:
                    raise
                if not has_default:
                    arguments[name] = _read_null(read, misfit)
                _hide(value.get(key), misfit)
        try:
            return self._kind(**arguments)
        except ValueError as error:
            raise Misfit(f"{self._kind.__name__} refuses the value: {error}") from error

    def write(self, value: Any) -> Any:
        # The further fields of a subclass would be lost.
        if type(value) is not (dict if self._is_dict else self._kind):
            raise expected(f"exactly a {self._kind.__name__}", value)
        given = value if self._is_dict else {field.name: getattr(value, field.name) for field in self._fields}
        if self._is_dict and not given.keys() <= self._kind.__annotations__.keys():
            raise expected(f"only the keys of a {self._kind.__name__}", value)
        entries = {}
        for name, key, _, write, has_default, omits_none in self._fields:
            entry = given.get(name)
            is_left_out = (has_default and name not in given) or (omits_none and entry is None)
            if not is_left_out:
                entries[key] = _write_under(key, write, entry)
        return entries


def _read_null(read: Convert, misfit: Misfit) -> Any:
    """The value of an optional field. For any other, it raises `misfit`."""
    try:
        return read(None)
    except Misfit:
        raise misfit from None


_record_of: Callable[[type], _Record] = cache(_Record)


def _read_any(value: Any) -> Any:
    if isinstance(value, list):
        return [_read_any(element) for element in value]
    if not isinstance(value, dict):
        return value
    untagged = untag(value)
    return _ANY_DICT.read(value) if untagged is value else untagged


def _write_any(value: Any) -> Any:
    if isinstance(value, Enum):
        return _write_any(value.value)
    for kind, (_, write) in SCALARS.items():
        if isinstance(value, kind):
            return write(value)
    if _is_record(type(value)):
        return _record_of(type(value)).write(value)
    if isinstance(value, Mapping):
        return _ANY_DICT.write(value)
    if isinstance(value, list | tuple | set | frozenset):
        return _ANY_LIST.write(value)
    raise expected("a value that a document can hold", value)


_ANY_DICT = _Dict(str, Any)
_ANY_LIST = _Collection(list, Any)
