"""Starts daemons in the working directory, and calls their HTTP API."""

import http.client
import itertools
import json
import os
import secrets
import ssl
import subprocess
import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from network import Host
from records import receipt
from waiting import wait_until

PORTS = itertools.count(7001)


def make_certificate(hosts: list[Host]) -> None:
    """Writes cert.pem and key.pem, for all these hosts."""
    request = "openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=hub -addext"
    names = "subjectAltName=" + ",".join(f"IP:{host.address}" for host in hosts)
    subprocess.run([*request.split(), names], check=True, capture_output=True)


class Credentials:
    """A certificate for some hosts, a key, and tokens for the daemons and for the benchmark."""

    def __init__(self, program: str, hosts: list[Host]) -> None:
        make_certificate(hosts)
        Path("keys").write_text(secrets.token_hex(32))
        issue = [program, "access-token", "--keys", "keys", "--write", "*"]
        peer_token = subprocess.check_output([*issue, "--daemon"], text=True).strip()
        self.token = subprocess.check_output([*issue, "--admin"], text=True).strip()
        self.flags = ["--keys", "keys", "--access-token", peer_token, "--ca", "cert.pem"]
        self.flags += ["--tls-cert", "cert.pem", "--tls-key", "key.pem"]


class Daemon:
    """`linking` are the flags by which it links to others, if `restart_alone` is to leave them out."""

    def __init__(self, program: str, host: Host, *flags: str, token: str | None = None, linking: Sequence[str] = ()) -> None:
        port = next(PORTS)
        self.address = (host.address, port)
        self._tls = ssl.create_default_context(cafile="cert.pem") if "--tls-cert" in flags else None
        self.url = f"{'wss' if self._tls else 'ws'}://{host.address}:{port}"
        self._headers = {"Content-Type": "application/json", "Accept": "application/json"}
        self._name = f"daemon-{port}"
        self._command = [*host.enter, program, "run", "--name", self._name, "--data-dir", self._name, *flags]
        self._linking = linking
        self._port = port
        if token:
            self._headers["Authorization"] = f"Bearer {token}"
        else:
            self._command.append("--insecure")
        # Releases up to 0.6.0, which are compared too, would refuse the flag for this.
        self._environment = os.environ | {"SYNC_NO_AUTH": "false" if token else "true"}
        self._start(port, *linking)

    def _start(self, port: int, *flags: str) -> None:
        self.address = (self.address[0], port)
        # Each thread keeps its connection, because a TLS handshake would cost the daemon more than the request.
        self._connections = threading.local()
        command = [*self._command, "--listen", f"{self.address[0]}:{port}", *flags]
        with open(f"{self._name}.log", "ab") as log:
            self._process = subprocess.Popen(command, stdout=log, stderr=log, env=self._environment)
        self.pid = self._process.pid
        wait_until("a daemon to start", self._is_ready, step=0.02)

    def _is_ready(self) -> bool:
        if self._process.poll() is not None:
            raise RuntimeError(Path(f"{self._name}.log").read_text())
        try:
            status, _ = self.call("GET", "/readyz")
        except ConnectionError:
            return False
        return status == 200

    def _stop(self) -> None:
        self._process.terminate()
        self._process.wait()

    def restart(self, *flags: str) -> None:
        self._stop()
        self._start(self._port, *self._linking, *flags)

    def restart_alone(self) -> None:
        """Runs without links until the next restart, on a port where no other daemon finds it."""
        self._stop()
        self._start(next(PORTS))

    def call(self, method: str, route: str, body: bytes | None = None) -> tuple[int, bytes]:
        try:
            return self._request(method, route, body)
        except (ConnectionError, ssl.SSLError):
            # The daemon closes a connection that has been idle.
            return self._request(method, route, body)

    def _request(self, method: str, route: str, body: bytes | None) -> tuple[int, bytes]:
        connection = getattr(self._connections, "kept", None) or self._connect()
        self._connections.kept = None
        connection.request(method, route, body, self._headers)
        response = connection.getresponse()
        answer = response.read()
        self._connections.kept = connection
        return response.status, answer

    def _connect(self) -> http.client.HTTPConnection:
        if self._tls:
            return http.client.HTTPSConnection(*self.address, timeout=120, context=self._tls)
        return http.client.HTTPConnection(*self.address, timeout=120)

    def put(self, name: str, document: bytes) -> None:
        status, answer = self.call("PUT", f"/v1/doc/{name}", document)
        if status >= 300:
            raise RuntimeError(f"writing {name}: {status} {answer.decode()}")

    def put_receipts(self, count: int) -> None:
        with ThreadPoolExecutor(16) as pool:
            writes = [pool.submit(self.put, f"receipts/{number}", receipt(number)) for number in range(count)]
        for write in writes:
            write.result()

    def delete_prefix(self, prefix: str) -> None:
        status, answer = self.call("DELETE", f"/v1/docs?prefix={prefix}")
        if status >= 300:
            raise RuntimeError(f"deleting {prefix}: {status} {answer.decode()}")

    def deleted_prefixes(self) -> int:
        return int(self._status()["deleted_prefixes"])

    def disk_megabytes(self) -> float:
        """What the data directory takes. A file that is renamed meanwhile makes `du` fail, but it still prints the sum."""
        done = subprocess.run(["du", "-sB1", self._name], capture_output=True, check=False)
        return int(done.stdout.split()[0]) / 1e6

    def has(self, name: str, document: bytes) -> bool:
        status, answer = self.call("GET", f"/v1/doc/{name}")
        return status == 200 and json.loads(answer) == json.loads(document)

    def _status(self) -> Any:
        _, answer = self.call("GET", "/v1/status")
        return json.loads(answer)

    def links(self) -> list[str]:
        return sorted(link["name"] for link in self._status()["links"])

    def missing_members(self) -> int:
        return sum(not member["connected"] for member in self._status()["members"])

    def reporting_daemons(self) -> int:
        """Asks for the network, as the console does."""
        _, answer = self.call("GET", "/v1/network")
        return sum(daemon["reachable"] and daemon["report"] is not None for daemon in json.loads(answer)["daemons"])

    def documents(self) -> int:
        _, metrics = self.call("GET", "/metrics")
        line = next(line for line in metrics.splitlines() if line.startswith(b"sync_daemon_documents "))
        return int(line.split()[1])

    def deltas_received(self) -> int:
        return int(self._status()["daemon_traffic"]["deltas_in"])

    def link_changed_at(self) -> int:
        """When the link to its first peer last came up or ended."""
        return int(self._status()["peers"][0]["since_ms"])
