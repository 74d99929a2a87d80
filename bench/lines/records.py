"""The data that is synced. It is the same in every run."""

import base64
import json
import random

BACKLOG = 2000


def encode(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def receipt(number: int) -> bytes:
    rng = random.Random(number)
    lines = [
        {"sku": f"sku-{rng.randrange(5000)}", "qty": rng.randint(1, 3), "price": rng.randint(99, 999)} for _ in range(2)
    ]
    return encode(
        {
            "id": f"r-{number}",
            "till": rng.randrange(4),
            "at": 1_790_000_000 + number * 40 + rng.randrange(40),
            "total": rng.randint(199, 9999),
            "currency": "EUR",
            "paid": "card",
            "lines": lines,
        }
    )


def backlog_bytes() -> int:
    return sum(len(receipt(number)) for number in range(BACKLOG))


def noise(characters: int) -> bytes:
    """A document with one string, which compresses by only a quarter."""
    data = random.Random(0).randbytes(characters * 3 // 4)
    return encode({"data": base64.b64encode(data).decode()})
