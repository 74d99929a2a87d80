"""Installs releases under the target folder, without running their install scripts."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

Registry = Literal["npm", "pypi"]

SOURCES = Path(__file__).resolve().parent
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", SOURCES.parents[1] / "target")).resolve() / "bugs"


@dataclass(frozen=True)
class Release:
    registry: Registry
    package: str
    version: str

    def install(self) -> Path:
        """Returns the release's folder, and installs it there the first time."""
        # Outside site-packages, Hypothesis would spend its budget on searching the library for constants.
        platform = "node" if self.registry == "npm" else f"{sys.implementation.cache_tag}/site-packages"
        folder = TARGET / platform / f"{self.package.replace('/', '-')}-{self.version}"
        with locked(folder):
            if not (folder / "installed").exists():
                shutil.rmtree(folder, ignore_errors=True)
                folder.mkdir()
                subprocess.run(self.installer(folder), stdout=sys.stderr, check=True)
                (folder / "installed").touch()
        return folder

    def installer(self, folder: Path) -> list[str]:
        if self.registry == "npm":
            options = ["--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error", f"--prefix={folder}"]
            return ["npm", "install", *options, f"{self.package}@{self.version}"]
        options = ["--only-binary=:all:", "--quiet", "--disable-pip-version-check", f"--target={folder}"]
        return [sys.executable, "-m", "pip", "install", *options, f"{self.package}=={self.version}"]

    def place(self, name: str, content: bytes) -> Path:
        """Writes a source file where its imports find this release."""
        folder = self.install()
        # Other runs may be using another version of the file.
        digest = hashlib.sha256(content).hexdigest()[:8]
        file = folder / Path(name).with_stem(f"{Path(name).stem}_{digest}")
        with locked(folder):
            if not file.exists():
                file.write_bytes(content)
        return file


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    folder.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
