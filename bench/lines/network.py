"""A slow line for IP packets between this network namespace, which has the hubs, and a new one for the site."""

import fcntl
import os
import queue
import struct
import subprocess
import threading
import time
from dataclasses import dataclass

from waiting import wait_until

TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000
MTU = 1500
# A packet that would wait longer than this for the line is dropped.
QUEUE_SECONDS = 2.0
QUIET_SECONDS = 5.0


@dataclass(frozen=True)
class Host:
    """Where a server runs: its address, and the command that enters its namespace."""

    address: str
    enter: tuple[str, ...] = ()

    def ip(self, command: str) -> None:
        subprocess.run([*self.enter, "ip", *command.split()], check=True)


def loopback() -> Host:
    host = Host("127.0.0.1")
    host.ip("link set lo up")
    return host


def open_tun(name: str) -> int:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    return device


def new_namespace() -> int:
    """Returns the id of a process that keeps a new network namespace alive."""
    keeper = subprocess.Popen(["unshare", "--net", "sleep", "infinity"])
    own = os.readlink("/proc/self/ns/net")
    wait_until("a namespace", lambda: os.readlink(f"/proc/{keeper.pid}/ns/net") != own)
    return keeper.pid


class Direction:
    """Carries packets from one TUN device to another. Not every kernel has netem, which would do the same."""

    def __init__(self, source: int, target: int, kbit: int, delay: float) -> None:
        self._packets: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()
        self._carried = 0
        threading.Thread(target=self._send, args=(source, kbit, delay), daemon=True).start()
        threading.Thread(target=self._deliver, args=(target,), daemon=True).start()

    def carried(self) -> int:
        return self._carried

    def _send(self, source: int, kbit: int, delay: float) -> None:
        busy_until = 0.0
        while packet := os.read(source, MTU):
            now = time.monotonic()
            # The kernel's own IPv6 announcements are no part of the measurement.
            is_ipv4 = packet[0] >> 4 == 4
            if is_ipv4 and busy_until - now <= QUEUE_SECONDS:
                busy_until = max(busy_until, now) + len(packet) * 8 / (kbit * 1000)
                self._packets.put((busy_until + delay, packet))

    def _deliver(self, target: int) -> None:
        while True:
            arrives, packet = self._packets.get()
            time.sleep(max(0.0, arrives - time.monotonic()))
            os.write(target, packet)
            self._carried += len(packet)


class Line:
    """The site reaches the hubs over the line. The benchmark reaches the site over a second, fast interface."""

    def __init__(self, kbit: int = 64, round_trip_ms: int = 600) -> None:
        keeper = new_namespace()
        self.hub = Host("192.0.2.1")
        self.site = Host("198.51.100.2", ("nsenter", f"--target={keeper}", "--net"))
        self.site_on_line = "192.0.2.2"
        near = open_tun("slow1")
        far = open_tun("slow2")
        self.hub.ip(f"link set slow2 netns {keeper}")
        self.hub.ip(f"link add name fast1 type veth peer name fast2 netns {keeper}")
        for number, host in enumerate([self.hub, self.site], start=1):
            host.ip(f"address add 192.0.2.{number}/24 dev slow{number}")
            host.ip(f"address add 198.51.100.{number}/24 dev fast{number}")
            for device in ["lo", f"slow{number}", f"fast{number}"]:
                host.ip(f"link set {device} up")
            host.ip(f"route replace 192.0.2.0/24 dev slow{number} congctl cubic")
        self._bytes_per_second = kbit * 1000 / 8
        delay = round_trip_ms / 2000
        self._directions = [Direction(near, far, kbit, delay), Direction(far, near, kbit, delay)]

    def carried(self) -> int:
        """The bytes of all packets so far, in both directions."""
        return sum(direction.carried() for direction in self._directions)

    def wait_until_quiet(self) -> None:
        """Lets late duplicates and acknowledgements pass. An idle link is not silent, so half the bandwidth is quiet."""

        def is_quiet() -> bool:
            before = self.carried()
            time.sleep(QUIET_SECONDS)
            return self.carried() - before < self._bytes_per_second * QUIET_SECONDS / 2

        wait_until("a quiet line", is_quiet, seconds=600)
