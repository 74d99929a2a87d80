"""Calls the modules of docs/backend/python.md for page.test.mjs. The argument names a scenario, and both sides send lines of JSON."""

import asyncio
import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def send(value):
    print(json.dumps(value), flush=True)


def receive():
    return json.loads(input())


def answer_each(function):
    for line in sys.stdin:
        try:
            send(function(json.loads(line)))
        except ValueError as error:
            send({"error": str(error)})


def check():
    from content import checked

    answer_each(checked)


def edit():
    """Sends each page that `edit` reads and each 409 that it gets, and receives the changed page."""
    import rooms

    def change(page):
        send(page)
        return receive()

    def report_conflict(response):
        if response.status_code == 409:
            send(json.loads(response.read()))

    rooms.daemon.event_hooks["response"].append(report_conflict)
    rooms.edit("yjs/doc", change)
    send("written")


def markdown():
    from markdown_in import from_markdown
    from markdown_out import to_markdown

    def round_trip(text):
        parsed = from_markdown(text)
        return {"parsed": parsed, "parsedAgain": from_markdown(to_markdown(parsed))}

    answer_each(round_trip)


def serve():
    """Receives the pages, and sends the address for `--auth-url`."""
    from first_opening import sync_auth

    pages = receive()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            body = json.dumps(sync_auth(self.headers, "ada", pages)).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    send(f"http://127.0.0.1:{server.server_port}/sync-auth")
    server.serve_forever()


def live():
    """Sends the text `notes`, receives a prefix of it and what to insert after that, and repeats."""
    from live import stay_connected
    from pycrdt import Doc, Text

    async def main():
        doc = Doc()
        notes = doc.get("notes", type=Text)
        synced = asyncio.Event()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(stay_connected("doc", doc, synced))
            await synced.wait()
            while True:
                send(str(notes))
                prefix, inserted = await asyncio.to_thread(receive)
                notes.insert(len(prefix.encode()), inserted)

    try:
        asyncio.run(main())
    except* PermissionError as refusals:
        send({"error": str(refusals.exceptions[0])})


SCENARIOS = {"check": check, "edit": edit, "markdown": markdown, "serve": serve, "live": live}
SCENARIOS[sys.argv[1]]()
