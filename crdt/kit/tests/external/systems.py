"""Live systems for the tests of `crdt-fuzz external live`. Their replicas exchange writes through a shared file."""

import asyncio
import json
import os
import subprocess
from pathlib import Path


class Map:
    """Each write names the writes that it replaces. A replica keeps what it has not sent in memory."""

    spec = "map"

    def start(self, replica, port, folder):
        self.file = Path(folder).parent / "shared"
        self.file.touch()
        self.is_online = True
        self.writes = {}
        self.unsent = {}

    def sync(self):
        if self.is_online:
            stored = {**json.loads(self.file.read_text() or "{}"), **self.unsent}
            self.file.write_text(json.dumps(stored))
            self.writes.update(stored)
            self.unsent = {}

    def current(self):
        self.sync()
        replaced = {name for _, _, names in self.writes.values() for name in names}
        return {name: write for name, write in sorted(self.writes.items()) if name not in replaced}

    def edit(self, command):
        verb, key, *value = command
        replaced = [name for name, write in self.current().items() if write[0] == key]
        name = os.urandom(8).hex()
        self.writes[name] = self.unsent[name] = [key, None if verb == "remove" else value, replaced]
        self.sync()

    def view(self):
        return {key: value[0] for key, value, _ in self.current().values() if value is not None}

    def saved(self):
        return not self.unsent

    def disconnect(self):
        self.is_online = False

    async def reconnect(self):
        await asyncio.sleep(0)
        self.is_online = True

    def kill(self):
        pass


class Set(Map):
    spec = "add-wins-set"

    def view(self):
        return {key for key, value, _ in self.current().values() if value is not None}


class Unspecified(Set):
    spec = saved = None

    def command(self, pick):
        return "add", pick.below(3)


class IgnoresRemovals(Set):
    def edit(self, command):
        if command[0] == "add":
            super().edit(command)


class Detaches(Set):
    """Starts a process in a session of its own, and writes its id to the file PIDS."""

    def start(self, replica, port, folder):
        super().start(replica, port, folder)
        child = subprocess.Popen(["sleep", "600"], start_new_session=True)
        with Path(os.environ["PIDS"]).open("a") as file:
            file.write(f"{child.pid}\n")
