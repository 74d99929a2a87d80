"""The scenarios of many sites on fast lines: what a small write costs, and what a first sync does."""

import statistics
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from daemon import Daemon
from mesh import STREAM, Daemons, LeafNodes, layout
from nats import Nats
from process import cpu_seconds, memory_megabytes
from records import encode
from sites import Sites
from waiting import wait_until

WRITES_A_SECOND = 5
# The first writes of each site take every link, until its tree has formed.
WARM_UP = range(90)
COUNTED = range(90, 190)
TIMED = range(190, 220)
FIRST_SYNC_SITES = 6
FIRST_SYNC_DOCUMENTS = 200_000
SMALL_CACHE_MB = 8


def reading(number: int) -> bytes:
    return encode({"at": 1_790_000_000 + number, "temp": 180 + number * 7 % 50})


def paced(numbers: range, write: Callable[[int], None]) -> None:
    started = time.monotonic()
    for turn, number in enumerate(numbers):
        time.sleep(max(0.0, started + turn / WRITES_A_SECOND - time.monotonic()))
        write(number)
    time.sleep(2)


def measure(
    sites: Sites, servers: Sequence[Daemon | Nats], write: Callable[[int], None], has: Callable[[int, int], bool]
) -> dict[str, float]:
    """The sites take turns at writing. `has(site, number)` tells whether a write has arrived."""
    paced(WARM_UP, write)
    packets_before, bytes_before = sites.sent()
    cpu_before = sum(cpu_seconds(server.pid) for server in servers)
    paced(COUNTED, write)
    cpu = sum(cpu_seconds(server.pid) for server in servers) - cpu_before
    packets, size = sites.sent()

    delays: list[float] = []

    def time_delivery(number: int) -> None:
        receiver = (number + len(servers) // 2) % len(servers)
        started = time.monotonic()
        # The writer's answer waits for its disk, so it may come after the write has arrived.
        writing = pool.submit(write, number)
        wait_until("a write", partial(has, receiver, number), step=0.0002)
        delays.append(time.monotonic() - started)
        writing.result()

    with ThreadPoolExecutor(1) as pool:
        paced(TIMED, time_delivery)
    for site in range(len(servers)):
        wait_until("the last write", partial(has, site, TIMED[-1]))
    deliveries = len(COUNTED) * (len(servers) - 1)
    return {
        "bytes for a write and receiver": (size - bytes_before) / deliveries,
        "packets for that": (packets - packets_before) / deliveries,
        "CPU for that, µs": cpu * 1e6 / deliveries,
        "median delay, ms": statistics.median(delays) * 1000,
    }


def labelled(label: str, figures: dict[str, float]) -> dict[str, float]:
    return {f"{label}: {name}": value for name, value in figures.items()}


def small_writes(program: str, count: int, is_mesh: bool, are_new: bool = False) -> dict[str, float]:
    """Each write replaces one document, or creates one if they `are_new`."""
    sites = Sites(count)
    daemons = Daemons(program, sites.hosts, is_mesh).all

    def name(number: int) -> str:
        return f"readings/{number if are_new else 'latest'}"

    def write(number: int) -> None:
        daemons[number % count].put(name(number), reading(number))

    figures = measure(sites, daemons, write, lambda site, number: daemons[site].has(name(number), reading(number)))
    return labelled(f"{count} sites {layout(is_mesh)}{', new documents' * are_new}", figures)


def nats_small_writes(program: str, count: int) -> dict[str, float]:
    sites = Sites(count)
    servers = LeafNodes(program, sites.hosts).all

    def write(number: int) -> None:
        servers[number % count].request(f"{STREAM}.latest", reading(number))

    figures = measure(sites, servers, write, lambda site, number: servers[site].messages(STREAM) > number)
    return labelled(f"{count} sites {layout(False)}", figures)


def catch_up(pid: int, arrived: Callable[[], int]) -> dict[str, float]:
    peak = 0.0

    def is_done() -> bool:
        nonlocal peak
        peak = max(peak, memory_megabytes(pid))
        return arrived() >= FIRST_SYNC_DOCUMENTS

    wait_until("the first sync", is_done, seconds=600, step=0.2)
    return {"the new site's peak memory, MB": peak, "its CPU, s": cpu_seconds(pid)}


def first_sync(program: str) -> dict[str, float]:
    """Two new sites join a mesh in turn, the first with the default cache."""
    sites = Sites(FIRST_SYNC_SITES + 2)
    daemons = Daemons(program, sites.hosts, is_mesh=True, spare=2)
    with ThreadPoolExecutor(32) as pool:
        numbers = range(FIRST_SYNC_DOCUMENTS)
        list(pool.map(lambda number: daemons.hub.put(f"readings/{number}", reading(number)), numbers))
    for daemon in daemons.all:
        catch_up(daemon.pid, daemon.documents)

    usual = daemons.add(sites.hosts[-2])
    figures = catch_up(usual.pid, usual.documents)
    small = daemons.add(sites.hosts[-1], "--cache-mb", str(SMALL_CACHE_MB))
    return figures | labelled(f"`--cache-mb {SMALL_CACHE_MB}`", catch_up(small.pid, small.documents))


def nats_first_sync(program: str) -> dict[str, float]:
    sites = Sites(2)
    servers = LeafNodes(program, sites.hosts, spare=1)
    for number in range(FIRST_SYNC_DOCUMENTS):
        servers.hub.request(f"{STREAM}.{number}", reading(number))
    site = servers.add(sites.hosts[-1])
    return catch_up(site.pid, partial(site.messages, STREAM))
