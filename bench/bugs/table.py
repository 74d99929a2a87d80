"""Prints a Markdown table row by row, because a row can take minutes."""


def heading(*titles: str) -> None:
    row(*titles)
    print("|" + "---|" * len(titles), flush=True)


def row(*cells: object) -> None:
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)
