"""The scenario on loopback, which shows what a link costs where the line is no limit."""

import socket
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from daemon import Daemon
from network import loopback
from process import cpu_seconds
from records import encode
from waiting import wait_until

RECORDS = 5000


def edit(daemon: Daemon, name: str, count: int) -> None:
    """Overwrites a document. All requests are sent ahead of their answers, so that Python is not the limit."""
    host, port = daemon.address
    head = f"PUT /v1/doc/{name} HTTP/1.1\r\nHost: {host}:{port}\r\nContent-Type: application/json\r\n"
    requests = bytearray()
    for number in range(1, count + 1):
        body = encode({"n": number})
        connection = "close" if number == count else "keep-alive"
        requests += f"{head}Connection: {connection}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body
    with socket.create_connection(daemon.address, timeout=120) as stream, ThreadPoolExecutor(1) as pool:
        sending = pool.submit(stream.sendall, requests)
        answers = stream.makefile("rb").read()
        sending.result()
    accepted = answers.count(b"HTTP/1.1 20")
    if accepted != count:
        raise RuntimeError(f"only {accepted} of {count} edits were accepted")


def live(label: str, sender: Daemon, receiver: Daemon, writers: int, each: int) -> dict[str, float]:
    names = [f"live-{writers}/{number}" for number in range(writers)]
    sender_before = cpu_seconds(sender.pid)
    receiver_before = cpu_seconds(receiver.pid)
    started = time.monotonic()
    with ThreadPoolExecutor(writers) as pool:
        editors = [pool.submit(edit, sender, name, each) for name in names]
    for editor, name in zip(editors, names):
        editor.result()
        wait_until("the last edit", partial(receiver.has, name, encode({"n": each})), step=0.005)
    edits = writers * each
    return {
        f"{label}, edits per second": edits / (time.monotonic() - started),
        f"{label}, sender's CPU per edit, µs": (cpu_seconds(sender.pid) - sender_before) * 1e6 / edits,
        f"{label}, receiver's CPU per edit, µs": (cpu_seconds(receiver.pid) - receiver_before) * 1e6 / edits,
    }


def pair(program: str) -> dict[str, float]:
    host = loopback()
    sender = Daemon(program, host)
    sender.put_receipts(RECORDS)
    sender_before = cpu_seconds(sender.pid)
    started = time.monotonic()
    receiver = Daemon(program, host, "--peer", sender.url)
    wait_until("the backlog", lambda: receiver.documents() >= RECORDS, step=0.01)
    seconds = cpu_seconds(sender.pid) - sender_before + cpu_seconds(receiver.pid)
    figures = {
        "first sync, records per second": RECORDS / (time.monotonic() - started),
        "first sync, CPU per record, µs": seconds * 1e6 / RECORDS,
    }
    # The acknowledgements of the first sync must not count towards the edits.
    time.sleep(1)
    figures |= live("one writer", sender, receiver, writers=1, each=1000)
    figures |= live("32 writers", sender, receiver, writers=32, each=300)
    return figures
