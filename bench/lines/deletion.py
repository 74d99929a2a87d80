"""The scenarios of a daemon that runs for years: what deleted and expired prefixes leave behind."""

import time
from concurrent.futures import ThreadPoolExecutor

from daemon import Daemon
from gossip import reading
from mesh import Daemons
from process import memory_megabytes
from sites import Sites
from waiting import wait_until

PREFIXES = 100
DOCUMENTS_EACH = 2000
PERIODS = 10
PERIOD_SECONDS = 20
FOLDERS_IN_PERIOD = 4
WRITES_A_SECOND = 250
# A store that has not changed its size for this long is taken to have done all that it will.
STEADY_SECONDS = 20


def steady_megabytes(daemon: Daemon) -> float:
    while True:
        size = daemon.disk_megabytes()
        time.sleep(STEADY_SECONDS)
        if daemon.disk_megabytes() == size:
            return size


def deleted(program: str) -> dict[str, float]:
    """A hub and a site have many readings. The hub deletes them, and then a new site joins."""
    sites = Sites(3)
    daemons = Daemons(program, sites.hosts, is_mesh=False, spare=1)
    hub, site = daemons.all
    hub.put("prices/a", reading(0))
    figures = {"disk before the writes, MB": steady_megabytes(hub)}

    count = PREFIXES * DOCUMENTS_EACH
    with ThreadPoolExecutor(32) as pool:
        list(pool.map(lambda number: hub.put(f"readings/{number // DOCUMENTS_EACH}/{number}", reading(number)), range(count)))
    wait_until("the readings", lambda: site.documents() > count, seconds=600)
    figures["disk with the documents, MB"] = steady_megabytes(hub)

    started = time.monotonic()
    for number in range(PREFIXES):
        hub.delete_prefix(f"readings/{number}/")
    wait_until("the removal", lambda: hub.documents() == site.documents() == 1, seconds=600)
    figures["seconds until both have removed them"] = time.monotonic() - started
    figures["the hub's disk afterwards, MB"] = steady_megabytes(hub)
    figures["the site's disk afterwards, MB"] = steady_megabytes(site)

    newcomer = daemons.add(sites.hosts[-1])
    wait_until("the new site", lambda: newcomer.deleted_prefixes() == PREFIXES and newcomer.has("prices/a", reading(0)))
    # Any search for differences that follows is part of the cost.
    time.sleep(10)
    figures["a new site's traffic, KB"] = sites.carried(sites.hosts[-1]) / 1000
    return figures


def expiring(program: str) -> dict[str, float]:
    """A site writes steadily to the newest folder, and its hub deletes the old ones. Each figure is the most of a period."""
    sites = Sites(2)
    hub = Daemon(program, sites.hosts[0], "--expire", f"readings/*/={PERIOD_SECONDS}s")
    site = Daemon(program, sites.hosts[1], "--peer", hub.url)
    figures: dict[str, float] = {}
    started = time.monotonic()
    with ThreadPoolExecutor(16) as pool:
        for second in range(PERIODS * PERIOD_SECONDS):
            time.sleep(max(0.0, started + second - time.monotonic()))
            folder = f"readings/{second * FOLDERS_IN_PERIOD // PERIOD_SECONDS}/"
            numbers = range(second * WRITES_A_SECOND, (second + 1) * WRITES_A_SECOND)
            list(pool.map(site.put, [f"{folder}{number}" for number in numbers], map(reading, numbers)))
            for label, daemon in [("hub", hub), ("site", site)]:
                sample = {
                    "documents": daemon.documents(),
                    "disk, MB": daemon.disk_megabytes(),
                    "memory, MB": memory_megabytes(daemon.pid),
                }
                for name, value in sample.items():
                    key = f"the {label}'s {name}, period {second // PERIOD_SECONDS + 1:02}"
                    figures[key] = max(value, figures.get(key, 0))
    return dict(sorted(figures.items()))
