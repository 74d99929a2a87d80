"""Sites with a network namespace each, routed through this one, which counts and limits the packets between them."""

import re
import subprocess

from network import Host, loopback, new_namespace

SUBNET = "10.77"
# A packet that would wait longer than this for a narrow line is dropped.
QUEUE = "2s"


def run(host: Host, command: str) -> None:
    subprocess.run([*host.enter, *command.split()], check=True, capture_output=True)


def nft(rules: str) -> None:
    subprocess.run(["nft", "-f", "-"], input=rules, text=True, check=True)


class Sites:
    """The benchmark itself reaches every site at any time, and its own packets are neither counted nor limited."""

    def __init__(self, count: int) -> None:
        self._router = loopback()
        with open("/proc/sys/net/ipv4/ip_forward", "w") as forwarding:
            forwarding.write("1")
        nft("add table ip sites")
        for priority, chain in enumerate(["cuts", "counts"]):
            nft(f"add chain ip sites {chain} {{ type filter hook forward priority {priority}; }}")
        self.hosts = [self._add(number) for number in range(1, count + 1)]

    def _add(self, number: int) -> Host:
        keeper = new_namespace()
        host = Host(f"{SUBNET}.{number}.2", ("nsenter", f"--target={keeper}", "--net"))
        self._router.ip(f"link add name site{number} type veth peer name eth0 netns {keeper}")
        self._router.ip(f"address add {SUBNET}.{number}.1/24 dev site{number}")
        self._router.ip(f"link set site{number} up")
        host.ip(f"address add {host.address}/24 dev eth0")
        for device in ["lo", "eth0"]:
            host.ip(f"link set {device} up")
        host.ip(f"route add default via {SUBNET}.{number}.1")
        for end in ["saddr", "daddr"]:
            nft(f"add rule ip sites counts ip {end} {host.address} counter")
        return host

    def narrow(self, host: Host, kbit: int) -> None:
        """Limits the line of a site to this speed in each direction."""
        number = self.hosts.index(host) + 1
        for side, device, end in [(self._router, f"site{number}", "src"), (host, "eth0", "dst")]:
            run(side, f"tc qdisc add dev {device} root handle 1: htb default 2 r2q 1")
            run(side, f"tc class add dev {device} parent 1: classid 1:2 htb rate {kbit}kbit quantum 1500")
            run(side, f"tc qdisc add dev {device} parent 1:2 tbf rate {kbit}kbit burst 3000 latency {QUEUE}")
            exempt = f"u32 match ip {end} {SUBNET}.{number}.1 flowid 1:0"
            run(side, f"tc filter add dev {device} parent 1: protocol ip {exempt}")

    def cut(self, host: Host) -> None:
        """Drops all packets between a site and the others, without telling either side."""
        for end in ["saddr", "daddr"]:
            nft(f"add rule ip sites cuts ip {end} {host.address} drop")

    def _counters(self, pattern: str) -> tuple[int, int]:
        listing = subprocess.check_output(["nft", "list", "chain", "ip", "sites", "counts"], text=True)
        counters = re.findall(rf"ip {pattern} counter packets (\d+) bytes (\d+)", listing)
        return sum(int(packets) for packets, _ in counters), sum(int(size) for _, size in counters)

    def sent(self) -> tuple[int, int]:
        """The packets that all sites have sent, and their bytes."""
        return self._counters(r"saddr \S+")

    def carried(self, host: Host) -> int:
        """The bytes on the line of one site, in both directions."""
        _, size = self._counters(rf"[sd]addr {re.escape(host.address)}")
        return size
