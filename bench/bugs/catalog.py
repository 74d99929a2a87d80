"""Reads the libraries, their bugs and the pinned releases."""

import json
from dataclasses import dataclass
from pathlib import Path

from releases import SOURCES, Registry, Release

LIBRARIES = SOURCES / "libraries"


@dataclass(frozen=True)
class Bug:
    what: str
    faulty: str
    fixed: str
    source: str = ""


@dataclass(frozen=True)
class Subject:
    """A library's class, beside one of its releases."""

    release: Release
    module: Path


class Library:
    def __init__(self, name: str, is_blind: bool = False) -> None:
        entry = json.loads((LIBRARIES / f"{name}.json").read_text())
        self.name = name
        self.package: str = entry["package"]
        self.registry: Registry = entry["registry"]
        self.adapter: str = entry["adapter"]
        self.code = (LIBRARIES / self.adapter).read_bytes()
        self.bugs = [Bug(**bug) for bug in entry["blind" if is_blind else "bugs"]]

    def at(self, version: str) -> Subject:
        release = Release(self.registry, self.package, version)
        return Subject(release, release.place(self.adapter, self.code))


def library_names() -> list[str]:
    return sorted(file.stem for file in LIBRARIES.glob("*.json"))


def pinned(registry: Registry, package: str) -> Release:
    if registry == "npm":
        versions = json.loads((SOURCES / "package.json").read_text())["dependencies"]
    else:
        versions = dict(line.split("==") for line in (SOURCES / "requirements.txt").read_text().split())
    return Release(registry, package, versions[package])
