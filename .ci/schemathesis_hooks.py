"""Adjusts the requests of .ci/schemathesis, so that they reach real documents and do not wait."""

import random
from typing import Any
from urllib.parse import unquote

import schemathesis
from schemathesis import Case, HookContext

# What the script has created. Generated names would almost always get a 404.
DOCUMENTS = ["notes/a", "automerge:a", "yjs/a", "likes/a", "notes/deleted"]
VERSION = "Draft"
MAX_WAIT_SECONDS = 0.1

choices = random.Random(1)


@schemathesis.hook
def before_call(_context: HookContext, case: Case[Any], _kwargs: dict[str, object]) -> None:
    dials = case.method.upper() == "POST" and case.path in ("/v1/peers", "/v1/devices")
    assert not dials, "the daemon must not dial generated addresses"
    if case.method.upper() == "DELETE":
        # The other requests still need what the script has created.
        if case.query.get("id") == VERSION:
            case.query["id"] = "Final"
        elif case.path == "/v1/doc/{name}" and unquote(str(case.path_parameters.get("name"))) in DOCUMENTS:
            case.path_parameters["name"] = "notes/spare"
    elif "name" in case.path_parameters and choices.random() < 0.7:
        case.path_parameters["name"] = choices.choice(DOCUMENTS)
        for parameter in {"id", "from", "to"} & case.query.keys():
            case.query[parameter] = VERSION

    # A generated ETag never matches, and would stop most writes early.
    if choices.random() < 0.8:
        case.headers.pop("If-Match", None)
        case.headers.pop("If-None-Match", None)

    if case.path.startswith("/v1/messages"):
        # Only GET takes `wait`, without which its stream would never end.
        if case.method.upper() != "POST":
            case.query["wait"] = MAX_WAIT_SECONDS
    # Of the requests for leases, only POST takes `wait`.
    elif case.path != "/v1/lease/{name}" or case.method.upper() == "POST":
        shorten_wait(case.query)
    if case.path == "/v1/command/{name}" and isinstance(case.body, dict):
        shorten_wait(case.body)


def shorten_wait(parameters: dict[str, Any]) -> None:
    """Replaces a missing or long wait, and keeps an invalid one."""
    wait = parameters.get("wait")
    if isinstance(wait, list):
        wait = wait[0] if wait else None
    try:
        if wait is None or float(str(wait)) > MAX_WAIT_SECONDS:
            parameters["wait"] = MAX_WAIT_SECONDS
    except ValueError:
        pass
