"""The scenarios of one site among others: on a slow line, and without edits."""

import time
from functools import partial

from daemon import Daemon
from idle import SECONDS_A_DAY, Settings, check_links
from mesh import Daemons, layout
from records import BACKLOG, receipt
from sites import Sites
from waiting import wait_until

SITES = 8
SLOW_SITE = 3
SLOW_KBIT = 64
# Late acknowledgements and duplicates count for this long after the last document.
AFTERMATH_SECONDS = 8


def seconds_until(what: str, daemon: Daemon, name: str) -> float:
    started = time.monotonic()
    wait_until(what, partial(daemon.has, name, receipt(0)), seconds=120, step=0.1)
    return time.monotonic() - started


def backlog(program: str, is_mesh: bool, is_upload: bool, was_away: bool) -> dict[str, float]:
    """A site on a slow line has a backlog and an alarm for the others, or they for it.

    Unless it `was_away` while these were written, it has all its links when they fill its line.
    """
    sites = Sites(SITES)
    daemons = Daemons(program, sites.hosts, is_mesh)
    host = sites.hosts[SLOW_SITE]
    site = daemons.all[SLOW_SITE]
    other = daemons.all[-1]
    writer, reader = (site, other) if is_upload else (other, site)
    if was_away:
        site.restart_alone()
    sites.narrow(host, SLOW_KBIT)
    before = sites.carried(host)
    writer.put_receipts(BACKLOG)
    writer.put("alarms/1", receipt(0))
    if was_away:
        before = sites.carried(host)
        site.restart()
    started = time.monotonic()
    alarm_seconds = seconds_until("the alarm", reader, "alarms/1")
    wait_until("the backlog", lambda: all(it.documents() > BACKLOG for it in daemons.all), seconds=600, step=0.5)
    seconds = time.monotonic() - started
    time.sleep(AFTERMATH_SECONDS)
    label = f"{'upload' if is_upload else 'download'} {layout(is_mesh)}"
    figures = {
        f"{label}, KB": (sites.carried(host) - before) / 1000,
        f"{label}, s": seconds,
        f"{label}, an alarm's wait, s": alarm_seconds,
    }
    if is_mesh:
        sites.cut(sites.hosts[0])
        writer.put("alarms/2", receipt(0))
        figures[f"{label}, an alarm's wait when the hub falls silent, s"] = seconds_until("an alarm", reader, "alarms/2")
    return figures


def idle(settings: Settings, program: str, count: int) -> dict[str, float]:
    """Counts the lines of all sites but the hub. Then one site loses its line, and the others must miss it."""
    sites = Sites(count)
    daemons = Daemons(program, sites.hosts, is_mesh=True)
    check_links(daemons.hub, daemons.all[1:], "before")
    time.sleep(settings.settle)
    before = [sites.carried(host) for host in sites.hosts[1:]]
    started = time.monotonic()
    time.sleep(settings.window)
    scale = SECONDS_A_DAY / (time.monotonic() - started) / 1e6
    megabytes = [(sites.carried(host) - earlier) * scale for host, earlier in zip(sites.hosts[1:], before)]

    sites.cut(sites.hosts[-1])
    started = time.monotonic()
    others = daemons.all[:-1]
    wait_until("all to miss a site", lambda: all(it.missing_members() == 1 for it in others), seconds=400, step=1)
    missed_seconds = time.monotonic() - started
    check_links(daemons.hub, others[1:], "after")
    return {
        f"in a mesh of {count}, the mean, MB a day": sum(megabytes) / len(megabytes),
        f"in a mesh of {count}, the most, MB a day": max(megabytes),
        f"in a mesh of {count}, seconds until all miss a silent site": missed_seconds,
    }
