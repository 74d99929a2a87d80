"""The scenarios without edits. Each returns what the line of one site carries in a day."""

import secrets
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from daemon import Credentials, Daemon, make_certificate
from nats import Nats
from network import Line
from records import receipt
from waiting import wait_until

SECONDS_A_DAY = 86_400
CONSOLE_REFRESH_SECONDS = 1
ALONE = "alone, MB a day"


@dataclass(frozen=True)
class Settings:
    """The times are in seconds, and the numbers of sites include the measured one."""

    settle: int = 120
    window: int = 900
    sites: int = 30
    crowd: int = 300


def wide_line() -> Line:
    """A narrow line would cap the traffic that is to be measured."""
    return Line(kbit=10_000, round_trip_ms=50)


def daily_megabytes(settings: Settings, line: Line, wait: Callable[[float], None] = time.sleep) -> float:
    wait(settings.settle)
    before = line.carried()
    started = time.monotonic()
    wait(settings.window)
    bytes_per_second = (line.carried() - before) / (time.monotonic() - started)
    return bytes_per_second * SECONDS_A_DAY / 1e6


def check_links(hub: Daemon, sites: list[Daemon], name: str) -> None:
    """Sends a new document to all sites, because a site without a link would be cheap too."""
    hub.put(name, receipt(0))
    for site in sites:
        wait_until(f"the document `{name}`", partial(site.has, name, receipt(0)))


def watch(hub: Daemon, sites: int, seconds: float) -> None:
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        next_refresh = time.monotonic() + CONSOLE_REFRESH_SECONDS
        hub.reporting_daemons()
        time.sleep(max(0.0, next_refresh - time.monotonic()))
    if hub.reporting_daemons() != sites + 1:
        raise RuntimeError("the console does not show every site")


def star(settings: Settings, program: str, count: int, *flags: str, is_watched: bool = False) -> float:
    """Measures one of a hub's sites. The others run beside the hub, so their packets do not cross the line."""
    line = wide_line()
    credentials = Credentials(program, [line.hub, line.site])
    hub = Daemon(program, line.hub, *credentials.flags, *flags, token=credentials.token)
    hosts = [line.hub] * (count - 1) + [line.site]
    sites = [Daemon(program, host, *credentials.flags, *flags, "--peer", hub.url, token=credentials.token) for host in hosts]
    check_links(hub, sites, "before")
    megabytes = daily_megabytes(settings, line, partial(watch, hub, count) if is_watched else time.sleep)
    check_links(hub, sites, "after")
    return megabytes


def alone(settings: Settings, program: str) -> dict[str, float]:
    return {ALONE: star(settings, program, 1)}


def among_sites(settings: Settings, program: str) -> dict[str, float]:
    return {f"among {settings.sites} sites, MB a day": star(settings, program, settings.sites)}


def watched(settings: Settings, program: str) -> dict[str, float]:
    megabytes = star(settings, program, settings.sites, is_watched=True)
    return {f"among {settings.sites} sites with the hub's console open, MB a day": megabytes}


def metered(settings: Settings, program: str) -> dict[str, float]:
    return {"alone with `--keepalive 5m`, MB a day": star(settings, program, 1, "--keepalive", "5m")}


def in_crowd(settings: Settings, program: str) -> dict[str, float]:
    return {f"among {settings.crowd} sites, MB a day": star(settings, program, settings.crowd)}


def paired(settings: Settings, program: str) -> dict[str, float]:
    line = wide_line()
    credentials = Credentials(program, [line.hub, line.site])
    # Both devices dial, so each may offer only its address on the line.
    hub, device = [
        Daemon(program, host, *credentials.flags, "--pair-listen", f"{address}:7000", token=credentials.token)
        for host, address in [(line.hub, line.hub.address), (line.site, line.site_on_line)]
    ]
    access = ["--ca", "cert.pem", "--access-token", credentials.token, "--timeout", "60"]
    ticket = subprocess.check_output([program, "pair", "--to", hub.url, *access])
    subprocess.check_output([program, "join", "--to", device.url, *access, "-"], input=ticket)
    check_links(hub, [device], "before")
    megabytes = daily_megabytes(settings, line)
    check_links(hub, [device], "after")
    return {"a paired device, MB a day": megabytes}


def check_leaf_node(hub: Nats) -> None:
    wait_until("the leaf node", lambda: hub.request("$JS.site.API.INFO") is not None)


def leaf_node(settings: Settings, program: str) -> dict[str, float]:
    line = wide_line()
    make_certificate([line.hub, line.site])
    address = f"{line.hub.address}:7422"
    password = secrets.token_hex(16)
    listener = f"""
        listen: "{address}"
        tls {{ cert_file: "cert.pem", key_file: "key.pem", timeout: 30 }}
        authorization {{ user: site, password: "{password}", timeout: 30 }}
    """
    remote = f'url: "tls://site:{password}@{address}", tls {{ ca_file: "cert.pem" }}'
    hub = Nats(program, line.hub, "hub", listener)
    site = Nats(program, line.site, "site", f"remotes: [{{ {remote} }}]")
    check_leaf_node(hub)
    # The servers would drop clients that answer no pings, and tell each other so over the line.
    hub.disconnect()
    site.disconnect()
    megabytes = daily_megabytes(settings, line)
    hub.connect()
    check_leaf_node(hub)
    return {ALONE: megabytes}
