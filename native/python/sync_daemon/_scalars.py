"""Converts single values to and from the JSON that the library reads and writes."""

import math
import re
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal, InvalidOperation
from reprlib import repr as brief
from typing import Any
from uuid import UUID

# Returns the converted value, or raises `Misfit`.
Convert = Callable[[Any], Any]

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_DAY_LENGTH = len("2030-01-31")
_NON_FINITE = {"NaN": math.nan, "Infinity": math.inf, "-Infinity": -math.inf}
_HEX = re.compile("(?:[0-9a-f]{2})*")


class Misfit(Exception):
    """A value does not fit its type. The path grows while the exception passes through the containers around it."""

    def __init__(self, reason: str) -> None:
        self.reason = reason
        self.path = ""

    def under(self, key: object) -> None:
        escaped = str(key).replace("~", "~0").replace("/", "~1")
        self.path = f"/{escaped}{self.path}"

    def __str__(self) -> str:
        return f"{self.reason} at {self.path}" if self.path else self.reason


def expected(what: str, value: object) -> Misfit:
    return Misfit(f"expected {what}, but found {brief(value)}")


def tagged_scalar(entries: dict[str, Any]) -> bytes | float | None:
    """What an object such as `{"$bytes": "01ff"}` stands for, however many dollar signs its one key has."""
    if len(entries) != 1:
        return None
    [(key, content)] = entries.items()
    if not key.startswith("$") or not isinstance(content, str):
        return None
    name = key.lstrip("$")
    if name == "bytes" and _HEX.fullmatch(content):
        return bytes.fromhex(content)
    return _NON_FINITE.get(content) if name == "float" else None


def untag(value: Any) -> Any:
    """The scalar that a JSON value stands for, or else that value. With two dollar signs, it is a dict that looks like a tag."""
    scalar = tagged_scalar(value) if isinstance(value, dict) else None
    return value if scalar is None or next(iter(value)).startswith("$$") else scalar


def _none(value: Any) -> None:
    if value is not None:
        raise expected("None", value)


def _bool(value: Any) -> bool:
    if not isinstance(value, bool):
        raise expected("a bool", value)
    return value


def _str(value: Any) -> str:
    if not isinstance(value, str):
        raise expected("a str", value)
    return value


def _int(value: Any) -> int:
    if type(value) is int:
        return value
    # JavaScript does not tell 2.0 from 2.
    is_whole_float = isinstance(value, float) and value.is_integer()
    if isinstance(value, bool) or not (isinstance(value, int) or is_whole_float):
        raise expected("an int", value)
    return int(value)


def _read_float(value: Any) -> float:
    number = untag(value)
    if isinstance(number, bool) or not isinstance(number, int | float):
        raise expected("a float", value)
    try:
        return float(number)
    except OverflowError:
        raise expected("a float", value) from None


def _write_float(value: Any) -> Any:
    number = _read_float(value)
    if math.isfinite(number):
        return number
    if math.isnan(number):
        return {"$float": "NaN"}
    return {"$float": "Infinity" if number > 0 else "-Infinity"}


def _read_bytes(value: Any) -> bytes:
    data = untag(value)
    if not isinstance(data, bytes):
        raise expected("bytes", value)
    return data


def _write_bytes(value: Any) -> Any:
    if not isinstance(value, bytes | bytearray | memoryview):
        raise expected("bytes", value)
    return {"$bytes": value.hex()}


def _read_datetime(value: Any) -> datetime:
    """Reads what the npm package reads: an RFC 3339 time, a day, or milliseconds since 1970."""
    try:
        if not isinstance(value, str):
            return _EPOCH + timedelta(milliseconds=_read_float(value))
        is_day = len(value) == _DAY_LENGTH
        time = datetime.fromisoformat(f"{value}T00:00Z" if is_day else value.upper())
        if time.tzinfo is not None:
            return time.astimezone(UTC)
    except (Misfit, ValueError, OverflowError):
        pass
    raise expected("a time", value)


def _write_datetime(value: Any) -> str:
    """Writes what JavaScript's `toISOString` does."""
    # Without a zone, the same time would mean another moment on each device.
    if not isinstance(value, datetime) or value.utcoffset() is None:
        raise expected("a datetime with a time zone", value)
    try:
        time = value.astimezone(UTC)
    except OverflowError:
        raise expected("a time in the years 1 to 9999", value) from None
    return time.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _read_date(value: Any) -> date:
    # A time is no date, or `date | datetime` would cut one off.
    if not isinstance(value, str) or len(value) != _DAY_LENGTH:
        raise expected("a date", value)
    return _read_datetime(value).date()


def _write_date(value: Any) -> str:
    if not isinstance(value, date) or isinstance(value, datetime):
        raise expected("a date", value)
    return value.isoformat()


def _read_uuid(value: Any) -> UUID:
    try:
        return UUID(_str(value))
    except ValueError:
        raise expected("a UUID", value) from None


def _write_uuid(value: Any) -> str:
    if not isinstance(value, UUID):
        raise expected("a UUID", value)
    return str(value)


def _read_decimal(value: Any) -> Decimal:
    """A decimal is stored as its digits, but another app may have written a number."""
    try:
        return Decimal(str(value))
    except InvalidOperation:
        raise expected("a Decimal", value) from None


def _write_decimal(value: Any) -> str:
    if not isinstance(value, Decimal):
        raise expected("a Decimal", value)
    return str(value)


# How each type is read and written. A subclass comes before its base, because an untyped value takes the first that it is.
SCALARS: dict[type, tuple[Convert, Convert]] = {
    str: (_str, _str),
    type(None): (_none, _none),
    bool: (_bool, _bool),
    int: (_int, _int),
    float: (_read_float, _write_float),
    bytes: (_read_bytes, _write_bytes),
    datetime: (_read_datetime, _write_datetime),
    date: (_read_date, _write_date),
    Decimal: (_read_decimal, _write_decimal),
    UUID: (_read_uuid, _write_uuid),
}
