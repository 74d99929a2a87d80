"""`Codec`: turns the library's JSON into values of one type, and back."""

import json
import logging
from typing import Any, Generic, TypeVar, cast

from ._converters import Reading, converter_for, reading
from ._errors import InvalidError
from ._records import Hidden
from ._scalars import Misfit

T = TypeVar("T")

log = logging.getLogger("sync_daemon")

# The converters have found any cycle by then, and the library refuses a lone surrogate in either form.
_to_text = json.JSONEncoder(ensure_ascii=False, check_circular=False, separators=(",", ":")).encode


class Codec(Generic[T]):
    def __init__(self, hint: Any) -> None:
        self._converter = converter_for(hint)
        self._is_plain_dict = hint is dict

    def encode(self, value: T) -> str:
        try:
            return _to_text(self._converter.write(value))
        except Misfit as misfit:
            raise InvalidError(f"the value does not fit its type: {misfit}") from None
        except RecursionError:
            raise InvalidError("the value contains itself, or is nested too deeply") from None

    def decode(self, text: str) -> T:
        return self.decode_fitting(text)[0]

    def decode_fitting(self, text: str) -> tuple[T, list[Hidden]]:
        """Also returns the elements that were left out."""
        # All tags start with a dollar sign. Without any, an untyped dict is just what the parser gives.
        if self._is_plain_dict and text.startswith("{") and '"$' not in text:
            return json.loads(text), []
        present = Reading()
        earlier = reading.set(present)
        try:
            return cast(T, self._converter.read(json.loads(text))), present.hidden
        except Misfit as misfit:
            raise InvalidError(f"the document does not fit the app's type: {misfit}") from None
        finally:
            reading.reset(earlier)


UNTYPED = Codec[Any](Any)
