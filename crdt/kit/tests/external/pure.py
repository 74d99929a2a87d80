"""Counters in protocol 1, which has pure functions on JSON and needs no adapter. The argument names one of them."""

import json
import os
import sys


def join(state, counts):
    ours = state["counts"]
    return {**state, "counts": ours | {replica: max(count, ours.get(replica, 0)) for replica, count in counts.items()}}


def prepare(state, now, amount):
    return {state["me"]: state["counts"].get(state["me"], 0) + amount}


def edit(state, now, amount):
    return join(state, prepare(state, now, amount))


def delta_since(state, version):
    return {replica: count for replica, count in state["counts"].items() if count > version.get(replica, 0)}


def encode(entries):
    return list(json.dumps(list(entries)).encode())


def decode(replica, data):
    counts = {str(author): int(count) for author, count in json.loads(bytes(data))}
    return {"me": str(replica), "counts": counts}


COUNTER = {
    "create": lambda replica: {"me": str(replica), "counts": {}},
    "command": lambda state, choices: 1 + choices[0] % 3,
    "edit": edit,
    "merge": lambda state, other: join(state, other["counts"]),
    "view": lambda state: sum(state["counts"].values()),
    "version": lambda state: state["counts"],
    "delta_since": delta_since,
    "apply_delta": join,
    "prepare": prepare,
    "effect": join,
    "reborn": lambda state, replica: {**state, "me": str(replica)},
    "invariant": lambda state: all(count > 0 for count in state["counts"].values()),
    "spec": lambda history: sum(event["command"] for event in history),
}
TYPES = {
    "Counter": COUNTER,
    # It has operations only.
    "Sum": {
        "create": lambda replica: 0,
        "command": COUNTER["command"],
        "prepare": lambda total, now, amount: amount,
        "effect": lambda total, amount: total + amount,
        "view": lambda total: total,
    },
    "EncodedWithItsOwnCountFirst": COUNTER | {
        "encode": lambda state: encode(sorted(state["counts"].items(), key=lambda entry: (entry[0] != state["me"], entry))),
        "decode": decode,
    },
    # A late operation overwrites a newer count.
    "OpsInAnyOrder": COUNTER | {"effect": lambda state, op: {**state, "counts": state["counts"] | op}},
    "Crashes": COUNTER | {"edit": lambda state, now, amount: os._exit(7) if amount == 3 else edit(state, now, amount)},
}

name = sys.argv[1]
functions = TYPES[name]
options = {"causal": False, "once": True} if name == "OpsInAnyOrder" else {}
description = {"name": name, "functions": list(functions), "options": options}

for line in sys.stdin:
    request = json.loads(line)
    try:
        reply = {"result": description if request["call"] == "describe" else functions[request["call"]](*request["args"])}
    except (TypeError, ValueError) as error:
        reply = {"error": str(error)}
    print(json.dumps(reply), flush=True)
