"""The client in a plain script: threads, timeouts, signals, forks and the end of the interpreter."""

import asyncio
import base64
import os
import signal
import subprocess
import sys
import textwrap
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from sync_daemon import BusyError, Client, ClosedError, Shape

EXAMPLE = Path(__file__).parent.parent / "example.py"


@pytest.fixture
def client(tmp_path):
    with Client(tmp_path / "data") as client:
        yield client


@pytest.fixture
def server(tmp_path):
    command = [os.environ["SYNC_DAEMON"], "run", "--listen", "127.0.0.1:0", "--data-dir", tmp_path / "daemon"]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("SYNC_")}
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environment) as daemon:
        ready = next(line for line in daemon.stdout if "ready at ws://" in line)
        yield next(word for word in ready.split() if word.startswith("ws://"))
        daemon.kill()


def run_python(*arguments):
    # Without -P, the example would import the sources beside it, which lack the generated module.
    done = subprocess.run([sys.executable, "-P", *arguments], capture_output=True, text=True, timeout=120, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def test_the_example_shares_a_board(tmp_path, server):
    assert run_python(EXAMPLE, tmp_path / "ada", server, "Tent") == "Tent\n"
    assert sorted(run_python(EXAMPLE, tmp_path / "bob", server, "Map").split()) == ["Map", "Tent"]


def test_the_manual_shows_the_example():
    page = (EXAMPLE.parents[2] / "docs/apps/native/python.md").read_text()
    assert EXAMPLE.read_text().split("\n", 2)[2] in page


def test_the_threads_of_a_web_server_share_a_client(tmp_path, server):
    def request(number):
        with client.open("hits", {"count": 0}) as hits:
            with hits.edit() as draft:
                draft["count"] += 1
            hits.wait_synced(timeout=60)

    with Client(tmp_path / "data", server, token=lambda: "any", user="web") as client, ThreadPoolExecutor(8) as pool:
        list(pool.map(request, range(40)))
        assert client.open("hits", {"count": 0}).get() == {"count": 40}


def test_a_token_function_that_names_another_user_stops_the_client(tmp_path):
    def token_of(user):
        claims = base64.urlsafe_b64encode(f'{{"sub": "{user}"}}'.encode()).decode()
        return f"e30.{claims}.c2ln"

    has_changed = threading.Event()

    def fetch_token():
        has_changed.wait()
        return token_of("bob")

    Client(tmp_path, token=token_of("ada")).close()
    with Client(tmp_path, token=fetch_token, user="ada") as client:
        note = client.create("a", {"title": "Mine"}, {"title": ""})
        values = note.values()
        has_changed.set()
        list(values)
        with pytest.raises(ClosedError):
            note.get()
    with Client(tmp_path, user="ada") as client:
        assert client.open("a", {"title": ""}).get() == {"title": "Mine"}


def test_a_timeout_leaves_the_edit_and_the_stream(client):
    note = client.open("a", {"title": ""})
    titles = note.at("/title", str).values()
    assert titles.next(timeout=0) == ""
    with pytest.raises(TimeoutError):
        titles.next(timeout=0.01)
    note.update(lambda _: {"title": "Trip"})
    with pytest.raises(TimeoutError):
        note.wait_synced(timeout=0.01)
    assert next(titles) == "Trip"
    threading.Timer(0.05, client.close).start()
    assert list(titles) == []


def test_it_works_on_a_thread_that_runs_a_loop(tmp_path):
    async def cell_of_a_notebook():
        with Client(tmp_path) as client:
            return client.open("a", {"title": "Trip"}).get()

    assert asyncio.run(cell_of_a_notebook()) == {"title": "Trip"}


def test_ctrl_c_ends_a_wait(client):
    note = client.open("a", {})
    earlier = signal.signal(signal.SIGINT, signal.default_int_handler)
    threading.Timer(0.1, signal.pthread_kill, (threading.main_thread().ident, signal.SIGINT)).start()
    with pytest.raises(KeyboardInterrupt):
        note.wait_synced()
    signal.signal(signal.SIGINT, earlier)


def test_an_update_that_waits_for_another_thread_is_an_error_and_no_deadlock(client):
    note = client.open("a", {"title": ""})
    with ThreadPoolExecutor() as pool, note.edit() as draft:
        draft["title"] = "outer"
        with pytest.raises(BusyError, match="has not ended"):
            pool.submit(note.update, lambda _: {"title": "inner"}).result()
    assert note.get() == {"title": "outer"}


def test_closing_a_document_ends_its_waits_and_fields_but_not_other_openings(client):
    first, second = (client.open("a", {"body": ""}, Shape().text("/body")) for _ in range(2))
    body = first.field("/body", utf16=True)
    body.replace(0, 0, "🦊")
    assert body.selection == (2, 2)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(first.wait_synced)
        time.sleep(0.05)
        first.close()
        with pytest.raises(ClosedError):
            waiting.result()
    with pytest.raises(ClosedError):
        body.replace(0, 0, "x")
    assert second.get() == {"body": "🦊"}


def test_the_interpreter_saves_and_exits_with_a_client_open(tmp_path):
    script = """
        import sys, threading
        from sync_daemon import Client
        note = Client(sys.argv[1], token=threading.Event().wait).open("a", {"runs": 0})
        threading.Thread(target=lambda: list(note.values()), daemon=True).start()
        with note.edit() as draft:
            draft["runs"] += 1
        print(note.get()["runs"])
    """
    assert [int(run_python("-c", textwrap.dedent(script), tmp_path)) for _ in range(5)] == [1, 2, 3, 4, 5]


def test_a_forked_child_is_refused_and_leaves_its_parent_intact(tmp_path):
    script = """
        import os, sys, warnings
        from sync_daemon import Client, ClosedError
        warnings.simplefilter("ignore", DeprecationWarning)
        client = Client(sys.argv[1])
        note = client.open("a", {"title": ""})
        if os.fork() == 0:
            for call in [note.get, note.wait_stored, client.list, lambda: Client(sys.argv[1] + "/child")]:
                try:
                    call()
                except ClosedError as error:
                    print("forked" in str(error))
            sys.exit(7)
        assert os.waitstatus_to_exitcode(os.wait()[1]) == 7
        note.update(lambda _: {"title": "Trip"})
        note.wait_stored()
        client.close()
        print(Client(sys.argv[1]).open("a", {"title": ""}).get()["title"])
    """
    assert run_python("-c", textwrap.dedent(script), tmp_path).split() == ["True"] * 4 + ["Trip"]
