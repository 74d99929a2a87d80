"""Compares the transcripts of a release and of the current code. Usage: transcripts.py RELEASED CURRENT

Up to 97900dcf, an undo wrote other events if it restored a text, or a record or a value that another replica had also
written or deleted. A session may therefore depart from the release at an undo, and is compared up to there.
"""

import re
import sys
from collections.abc import Iterator
from itertools import zip_longest

START = re.compile(r"seed \d+ step 0$")
UNDO = re.compile(r"\d reverts true ")
# Few undos restore such a value, so more departures mean that another kind of undo has changed.
MAX_DEPARTING_SHARE = 0.05
# Moves have added a field to each change, and a type of container to those that an error names as known.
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
            # Damage can produce the type of moves, for which the two builds refuse a delta with different errors.
            if "Version { found: 20 }" in old and " Err(" in new:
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
