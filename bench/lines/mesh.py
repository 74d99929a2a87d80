"""Starts a hub and its sites, each on a host of its own. All links have TLS, and tokens or passwords."""

import secrets
import time

from daemon import Credentials, Daemon, make_certificate
from nats import Nats
from network import Host
from waiting import wait_until

STREAM = "readings"
# Links that have not changed for this long are taken to be final.
STEADY_SECONDS = 4


def layout(is_mesh: bool) -> str:
    return "in a mesh" if is_mesh else "with one hub"


class Daemons:
    """The first host has the hub. `spare` hosts get a certificate too, for sites that start later."""

    def __init__(self, program: str, hosts: list[Host], is_mesh: bool, spare: int = 0) -> None:
        credentials = Credentials(program, hosts)
        self._program = program
        self._token = credentials.token
        self._flags = [*credentials.flags, "--send-first", "alarms/"]
        self.hub = Daemon(program, hosts[0], *self._flags, token=self._token, linking=["--mesh"] * is_mesh)
        self._linking = [*["--mesh"] * is_mesh, "--peer", self.hub.url]
        self.all = [self.hub]
        for host in hosts[1 : len(hosts) - spare]:
            self.add(host)
        wait_until("steady links", self._are_steady)

    def add(self, host: Host, *flags: str) -> Daemon:
        site = Daemon(self._program, host, *self._flags, *flags, token=self._token, linking=self._linking)
        self.all.append(site)
        return site

    def _are_steady(self) -> bool:
        before = [daemon.links() for daemon in self.all]
        time.sleep(STEADY_SECONDS)
        return before == [daemon.links() for daemon in self.all] and (len(before) == 1 or all(before))


class LeafNodes:
    """The hub on the first host has a JetStream stream, and every other server is a leaf node with a mirror of it."""

    def __init__(self, program: str, hosts: list[Host], spare: int = 0) -> None:
        make_certificate(hosts)
        address = f"{hosts[0].address}:7422"
        password = secrets.token_hex(16)
        listener = f"""
            listen: "{address}"
            tls {{ cert_file: "cert.pem", key_file: "key.pem", timeout: 30 }}
            authorization {{ user: site, password: "{password}", timeout: 30 }}
        """
        self._program = program
        self._remotes = f'remotes: [{{ url: "tls://site:{password}@{address}", tls {{ ca_file: "cert.pem" }} }}]'
        self.hub = Nats(program, hosts[0], "hub", listener)
        self.hub.create_stream(STREAM, subjects=[f"{STREAM}.*"])
        self.all = [self.hub]
        for host in hosts[1 : len(hosts) - spare]:
            self.add(host)

    def add(self, host: Host) -> Nats:
        site = Nats(self._program, host, f"site{len(self.all)}", self._remotes)
        # A mirror that is older than the link would first wait for its next attempt.
        wait_until("a leaf node", lambda: site.request("$JS.hub.API.INFO") is not None)
        site.create_stream(STREAM, mirror={"name": STREAM, "external": {"api": "$JS.hub.API"}})
        self.all.append(site)
        return site
