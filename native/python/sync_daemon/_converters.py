"""Builds the converters between an app's types and JSON, from its type hints.

Both directions check the types, because one wrong value would make its record unreadable on every device.
"""

import dataclasses
import typing
from collections.abc import Callable, Mapping, Sequence
from contextvars import ContextVar
from enum import Enum
from functools import cache, cached_property
from types import UnionType
from typing import Any, Literal, NamedTuple, Protocol, Union

from ._records import Hidden
from ._scalars import SCALARS, Convert, Misfit, expected, tagged_scalar, untag

# Gets the elements that the present reading leaves out.
hidden_elements: ContextVar[list[Hidden]] = ContextVar("hidden_elements")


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
    if origin in (dict, Mapping) and (not arguments or arguments[0] is str):
        return _Dict(arguments[1] if arguments else Any)
    if isinstance(hint, type) and issubclass(hint, Enum):
        return _Choice(tuple(hint))
    if isinstance(hint, type) and dataclasses.is_dataclass(hint):
        return _record_of(hint)
    # These are the types behind `NewType` and behind the `type` statement.
    for attribute in ("__supertype__", "__value__"):
        if hasattr(hint, attribute):
            return converter_for(getattr(hint, attribute))
    raise TypeError(f"a document cannot hold the type {hint!r}")


def _write_under(key: object, write: Convert, value: Any) -> Any:
    try:
        return write(value)
    except Misfit as misfit:
        misfit.under(key)
        raise


def _hide(value: Any, misfit: Misfit) -> None:
    hidden_elements.get().append(Hidden(_read_any(value), str(misfit)))


class _Collection:
    def __init__(self, kind: type, element: Any) -> None:
        self._kind = kind
        self._element = converter_for(element)

    def read(self, value: Any) -> Any:
        if not isinstance(value, list):
            raise expected("a list", value)
        read, elements = self._element.read, []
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
    def __init__(self, entry: Any) -> None:
        self._entry = converter_for(entry)

    def read(self, value: Any) -> Any:
        if not isinstance(untag(value), dict):
            raise expected("a dict", value)
        is_escaped = tagged_scalar(value) is not None
        read, entries = self._entry.read, {}
        for key, entry in value.items():
            try:
                entries[key[1:] if is_escaped else key] = read(entry)
            except Misfit as misfit:
                _hide(entry, misfit)
        return entries

    def write(self, value: Any) -> Any:
        if not isinstance(value, Mapping) or not all(isinstance(key, str) for key in value):
            raise expected("a dict whose keys are strings", value)
        write = self._entry.write
        entries = {key: _write_under(key, write, entry) for key, entry in value.items()}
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


class _Record:
    """A dataclass. It ignores unknown keys, and reads an absent one as its default, or else like null."""

    def __init__(self, kind: Any) -> None:
        self._kind = kind

    # The fields are looked at on first use, because a dataclass may contain itself.
    @cached_property
    def _fields(self) -> list[_Field]:
        hints = typing.get_type_hints(self._kind)
        fields = []
        for field in dataclasses.fields(self._kind):
            if field.init:
                converter = converter_for(hints[field.name])
                key = field.metadata.get("key", field.name)
                has_default = field.default is not dataclasses.MISSING or field.default_factory is not dataclasses.MISSING
                omits_none = field.metadata.get("omit_none", False)
                fields.append(_Field(field.name, key, converter.read, converter.write, has_default, omits_none))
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
                raise
        try:
            return self._kind(**arguments)
        except ValueError as error:
            raise Misfit(f"{self._kind.__name__} refuses the value: {error}") from error

    def write(self, value: Any) -> Any:
        if not isinstance(value, self._kind):
            raise expected(f"a {self._kind.__name__}", value)
        entries = {}
        for name, key, _, write, _, omits_none in self._fields:
            entry = getattr(value, name)
            if entry is not None or not omits_none:
                entries[key] = _write_under(key, write, entry)
        return entries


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
    if isinstance(value, Mapping):
        return _ANY_DICT.write(value)
    if isinstance(value, list | tuple | set | frozenset):
        return _ANY_LIST.write(value)
    if dataclasses.is_dataclass(value):
        return _record_of(type(value)).write(value)
    raise expected("a value that a document can hold", value)


_ANY_DICT = _Dict(Any)
_ANY_LIST = _Collection(list, Any)
