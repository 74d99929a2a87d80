"""Compares the transcripts of a release and of the current code, for `.ci/compatibility`.

A result that was corrected on purpose changes all that follows it in its session. Such a session is compared up to that line,
which has to be of a kind that is named here. All other sessions have to be equal.
"""

import re
import sys
from collections import Counter
from collections.abc import Iterator
from itertools import zip_longest
from pathlib import Path

# For each correction: the styles of session in which it can show, and the lines at which it can begin.
CORRECTIONS: dict[str, tuple[set[str], str]] = {
    "an undo or a redo": ({"Plain", "Movable", "Declared"}, r"\d reverts "),
    "a move in place of a value, or a key that a moved record has left": ({"Movable"}, r"\d writes "),
    "repeated ids, and the trash for replaced records": ({"Declared"}, r"\d (writes|tries) "),
    "conflicts that were hidden": ({"Declared"}, r"(\d has conflicts|(\d|a newcomer) hears) "),
}


def sessions(path: Path) -> Iterator[list[str]]:
    """The lines of each session. The first names its style."""
    lines: list[str] = []
    with path.open() as transcript:
        for line in transcript:
            if line.startswith("style ") and lines:
                yield lines
                lines = []
            # A conflict has this field now, and it is empty unless a trash entry is concerned.
            lines.append(line.replace(" trashed: None,", ""))
    yield lines


def lacks_a_patch(old: str, new: str) -> bool:
    """Whether a change only lacks a patch that set a list element to a map. A release sent that for an element that it took for null."""
    patches = re.finditer(r'Value \{ path: "[^"]*/\d+", value: Some\(Map\(.*?\)\) \}, ', old)
    return any(old[: patch.start()] + old[patch.end() :] == new for patch in patches)


def main() -> None:
    outcomes: Counter[str] = Counter()
    equal_lines = 0
    for released, current in zip(sessions(Path(sys.argv[1])), sessions(Path(sys.argv[2])), strict=True):
        style = released[0].split()[1]
        outcome = "are equal"
        step = ""
        for old, new in zip_longest(released, current, fillvalue=""):
            if old.startswith("seed "):
                step = old.strip()
            if old == new or lacks_a_patch(old, new):
                equal_lines += 1
                continue
            for name, (styles, pattern) in CORRECTIONS.items():
                if style in styles and (re.match(pattern, old) or re.match(pattern, new)):
                    outcome = f"differ from this on: {name}"
                    break
            else:
                sys.exit(f"the transcripts differ at {step}:\n{old[:1000]}\n{new[:1000]}")
            break
        outcomes[outcome] += 1
    print(f"{equal_lines} lines are equal")
    for outcome, count in outcomes.most_common():
        print(f"{count} sessions {outcome}")


if __name__ == "__main__":
    main()
