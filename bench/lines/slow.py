"""The scenarios on a slow line. Each returns its figures by name."""

import statistics
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial

from daemon import Credentials, Daemon
from nats import Nats
from network import Line
from records import BACKLOG, backlog_bytes, encode, noise, receipt
from waiting import happens, wait_until

CATCH_UP_SECONDS = 1200


def linked_pair(program: str, line: Line) -> tuple[Daemon, Daemon]:
    """Returns a hub and a site, after a first document has crossed the line."""
    hub = Daemon(program, line.hub)
    site = Daemon(program, line.site)
    site.put("alarm", receipt(0))
    site.restart("--peer", hub.url)
    wait_until("a link", lambda: hub.has("alarm", receipt(0)), seconds=120)
    return hub, site


def uploading_pair(program: str, line: Line) -> tuple[Daemon, Daemon]:
    """Returns a hub, and a site with a backlog that has just begun to dial it."""
    hub = Daemon(program, line.hub)
    site = Daemon(program, line.site)
    site.put_receipts(BACKLOG)
    site.restart("--peer", hub.url)
    return hub, site


def catch_up(line: Line, started: float, arrived: Callable[[], int]) -> dict[str, float]:
    wait_until("the backlog", lambda: arrived() >= BACKLOG, CATCH_UP_SECONDS, step=0.5)
    seconds = time.monotonic() - started
    line.wait_until_quiet()
    carried = line.carried()
    return {"time, s": seconds, "bytes on the line": carried, "bytes over JSON": carried / backlog_bytes()}


def daemon_catch_up(line: Line, receiver: Daemon) -> dict[str, float]:
    figures = catch_up(line, time.monotonic(), receiver.documents)
    for number in range(BACKLOG):
        if not receiver.has(f"receipts/{number}", receipt(number)):
            raise RuntimeError(f"receipt {number} differs")
    return {**figures, "deltas for each document": receiver.deltas_received() / BACKLOG}


def connect(program: str, round_trip_ms: int) -> dict[str, float]:
    line = Line(round_trip_ms=round_trip_ms)
    credentials = Credentials(program, [line.hub, line.site])
    hub = Daemon(program, line.hub, *credentials.flags, token=credentials.token)
    hub.put("prices", receipt(0))
    site = Daemon(program, line.site, *credentials.flags, "--peer", hub.url, token=credentials.token)
    has_linked = happens(lambda: site.has("prices", receipt(0)), seconds=90, step=1)
    return {f"links with TLS and tokens at {round_trip_ms} ms": has_linked}


def narrow(program: str, kbit: int) -> dict[str, float]:
    figure = f"100 KB arrive without a reconnect at {kbit} kbit/s"
    line = Line(kbit)
    try:
        hub, site = linked_pair(program, line)
    except TimeoutError:
        return {figure: False}
    linked_at = site.link_changed_at()
    value = noise(100_000)
    site.put("log", value)
    least_seconds = len(value) * 8 / (kbit * 1000)
    happens(lambda: site.link_changed_at() != linked_at or hub.has("log", value), 60 + 3 * least_seconds, step=1)
    return {figure: site.link_changed_at() == linked_at and hub.has("log", value)}


def backlog(program: str) -> dict[str, float]:
    line = Line()
    hub, _ = uploading_pair(program, line)
    return daemon_catch_up(line, hub)


def nats_backlog(program: str) -> dict[str, float]:
    line = Line()
    address = f"{line.hub.address}:7422"
    hub = Nats(program, line.hub, "hub", f'listen: "{address}", authorization {{ timeout: 30 }}')
    site = Nats(program, line.site, "site")
    site.create_stream("receipts", subjects=["receipts.*"])
    for number in range(BACKLOG):
        site.request(f"receipts.{number}", receipt(number))
    site.stop()
    Nats(program, line.site, "site", f'remotes: [{{ url: "nats-leaf://{address}" }}]')
    started = time.monotonic()
    # A mirror that is older than the link would first wait for its next attempt.
    wait_until("the leaf node", lambda: hub.request("$JS.site.API.INFO") is not None)
    hub.create_stream("copy", mirror={"name": "receipts", "external": {"api": "$JS.site.API"}})
    return catch_up(line, started, lambda: hub.messages("copy"))


def two_hubs(program: str) -> dict[str, float]:
    line = Line()
    first = Daemon(program, line.hub)
    first.put_receipts(BACKLOG)
    second = Daemon(program, line.hub, "--peer", first.url)
    wait_until("the second hub", lambda: second.documents() >= BACKLOG)
    site = Daemon(program, line.site, "--peer", first.url, "--peer", second.url)
    return daemon_catch_up(line, site)


def writes(program: str) -> dict[str, float]:
    hub, site = uploading_pair(program, Line())

    def write(number: int) -> tuple[int, float]:
        started = time.monotonic()
        status, _ = site.call("PUT", f"/v1/doc/receipts/{number}", receipt(number))
        return status, time.monotonic() - started

    wait_until("a link", lambda: hub.documents() > 0)
    pending: list[Future[tuple[int, float]]] = []
    with ThreadPoolExecutor(64) as pool:
        for number in range(BACKLOG, BACKLOG + 120):
            pending.append(pool.submit(write, number))
            time.sleep(1)
            if hub.documents() > number:
                break
    answers = [answer.result() for answer in pending]
    return {
        "made during the upload": len(answers),
        "refused": sum(status >= 300 for status, _ in answers),
        "longest wait, s": max(seconds for _, seconds in answers),
    }


def small_edit(program: str) -> dict[str, float]:
    hub, site = linked_pair(program, Line())
    bulk = noise(800_000)
    site.put("log", bulk)
    waits: list[float] = []
    while not hub.has("log", bulk) and len(waits) < 5:
        time.sleep(10)
        alarm = encode({"level": len(waits)})
        started = time.monotonic()
        site.put("alarm", alarm)
        wait_until("the edit", partial(hub.has, "alarm", alarm), seconds=300, step=0.1)
        waits.append(time.monotonic() - started)
    return {"median wait, s": statistics.median(waits), "longest wait, s": max(waits)}
