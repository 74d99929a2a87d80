"""Starts NATS servers with JetStream in the working directory, and speaks just enough of their protocol."""

import json
import socket
import subprocess
from pathlib import Path
from typing import Any

from network import Host
from waiting import wait_until

CLIENT_PORT = 4222


class Nats:
    def __init__(self, program: str, host: Host, domain: str, leafnodes: str = "") -> None:
        config = Path(f"{domain}.conf")
        config.write_text(f"""
            server_name: {domain}
            listen: "{host.address}:{CLIENT_PORT}"
            jetstream {{ store_dir: {domain}, domain: {domain} }}
            leafnodes {{ {leafnodes} }}
        """)
        self._log = Path(f"{domain}.log")
        with self._log.open("wb") as log:
            self._process = subprocess.Popen([*host.enter, program, "--config", config], stderr=log)
        self.pid = self._process.pid
        wait_until("NATS to start", self._is_ready, step=0.02)
        self._host = host
        self._domain = domain
        self.connect()

    def connect(self) -> None:
        with socket.create_connection((self._host.address, CLIENT_PORT), timeout=60) as connection:
            self._stream = connection.makefile("rwb")
        self._send(b'CONNECT {"verbose":false,"headers":true,"no_responders":true}')
        self._send(f"SUB {self._domain}.reply 1".encode())

    def disconnect(self) -> None:
        self._stream.close()

    def _is_ready(self) -> bool:
        if self._process.poll() is not None:
            raise RuntimeError(self._log.read_text())
        return "Server is ready" in self._log.read_text()

    def _send(self, command: bytes) -> None:
        self._stream.write(command + b"\r\n")
        self._stream.flush()

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait()

    def request(self, subject: str, body: bytes = b"") -> Any:
        """Returns JetStream's answer, or None if nobody listens to the subject."""
        self._send(f"PUB {subject} {self._domain}.reply {len(body)}\r\n".encode() + body)
        while line := self._stream.readline():
            verb, *arguments = line.split()
            if verb == b"PING":
                self._send(b"PONG")
            elif verb == b"HMSG":
                self._stream.read(int(arguments[-1]) + 2)
                return None
            elif verb == b"MSG":
                answer = json.loads(self._stream.read(int(arguments[-1]) + 2))
                if "error" in answer:
                    raise RuntimeError(f"{subject}: {answer['error']}")
                return answer
        raise ConnectionError("NATS closed the connection")

    def create_stream(self, name: str, **settings: object) -> None:
        config = {"name": name, "storage": "file", **settings}
        self.request(f"$JS.API.STREAM.CREATE.{name}", json.dumps(config).encode())

    def messages(self, stream: str) -> int:
        return int(self.request(f"$JS.API.STREAM.INFO.{stream}")["state"]["messages"])
