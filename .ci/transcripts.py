"""Compares the transcripts of a release and of the current code. Usage: transcripts.py RELEASED CURRENT

Up to 97900dcf, an undo wrote other events if it restored a text, or a record or a value that another replica had also
written or deleted. The same goes for undoing the deletion of a counter.
A session may therefore depart from the release at an undo, and is compared up to there.
"""

import re
import sys
from collections.abc import Iterator
from itertools import zip_longest

START = re.compile(r"seed \d+ step 0$")
UNDO = re.compile(r"\d reverts true ")
# With the default seeds, 7% of the undos depart. Many more would mean that another kind of undo has changed.
MAX_DEPARTING_SHARE = 0.1
# The release has no moves. Its changes lack the field `moves`, and its errors give 19 as the last known container type.
ADDED_BY_MOVES = re.compile(r" moves: \[\],|, known: (19|20)\b")


def sessions(path: str) -> Iterator[list[str]]:
    session: list[str] = []
    with open(path, encoding="utf-8") as lines:
        for line in lines:
            if session and START.match(line):
                yield session
                session = []
            session.append(ADDED_BY_MOVES.sub("", line))
    yield session


def is_corrected_damage(old: str, new: str) -> bool:
    """Whether two lines about a damaged delta differ as intended."""
    # A damaged byte can become 20, the container type for moves. Both builds refuse the delta, with different errors.
    if "Version { found: 20 }" in old:
        return " Err(" in new
    # A damaged move can show a list element twice, and the release has null for the second. All else must be the same.
    pattern = re.escape(old).replace("null", ".+?")
    return " would show " in old and re.fullmatch(pattern, new) is not None


def main() -> None:
    undos = 0
    departures = 0
    for released, current in zip(sessions(sys.argv[1]), sessions(sys.argv[2]), strict=True):
        for old, new in zip_longest(released, current, fillvalue=""):
            is_undo = UNDO.match(old) and UNDO.match(new)
            if is_undo:
                undos += 1
            if old == new:
                continue
            if is_corrected_damage(old, new):
                continue
            if not is_undo:
                sys.exit(f"the session from {released[0].strip()} differs:\n{old}{new}")
            departures += 1
            break
    print(f"{departures} of {undos} undos depart from the release")
    if departures > MAX_DEPARTING_SHARE * undos:
        sys.exit("too many undos write other events than the release")


if __name__ == "__main__":
    main()
