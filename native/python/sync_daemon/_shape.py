"""`Shape`: says how the parts of a document merge."""

from __future__ import annotations

from dataclasses import dataclass

from ._ffi.sync_daemon_ffi import RawRule


@dataclass(frozen=True)
class Shape:
    """The rules of a document. Each method returns a shape with one more rule.

    A pattern is a JSON pointer from the root, in which `*` stands for any key or index and `**` for any number of them.
    """

    _rules: tuple[tuple[str, str, str], ...] = ()

    def text(self, pattern: str) -> Shape:
        """Makes strings texts, whose concurrent edits merge character by character."""
        return self._with("text", pattern)

    def counter(self, pattern: str) -> Shape:
        """Makes integers counters, whose concurrent changes add up."""
        return self._with("counter", pattern)

    def flag(self, pattern: str) -> Shape:
        """Makes booleans flags, where switching on wins over a concurrent switching off."""
        return self._with("flag", pattern)

    def set(self, pattern: str) -> Shape:
        """Makes collections sets, which have no order and each member once."""
        return self._with("set", pattern)

    def key(self, pattern: str, field: str) -> Shape:
        """Names the field that identifies the records of a list, if it is not `id`."""
        return self._with("key", pattern, field)

    def tag(self, pattern: str, field: str) -> Shape:
        """Names the field that tells the variants of a union apart, so that two variants never mix."""
        return self._with("tag", pattern, field)

    def atomic(self, pattern: str) -> Shape:
        """Writes values as a whole, so that concurrent writes never mix their fields."""
        return self._with("atomic", pattern)

    def movable(self, pattern: str) -> Shape:
        """Limits moves and the trash to these records. Without this rule, all records with an id have them."""
        return self._with("movable", pattern)

    def template(self, pattern: str) -> Shape:
        """Lets the texts and lists in entries of a dict count once if several devices start the entry with equal content."""
        return self._with("template", pattern)

    def resettable(self, pattern: str) -> Shape:
        """Like `counter`, but writing zero resets it, so that two devices which clear it subtract its number once."""
        return self._with("resettable", pattern)

    def _with(self, name: str, pattern: str, field: str = "") -> Shape:
        return Shape((*self._rules, (name, pattern, field)))


NO_RULES = Shape()


def raw_rules(shape: Shape) -> list[RawRule]:
    return [RawRule(name=name, pattern=pattern, field=field) for name, pattern, field in shape._rules]
