"""Runs a release's own tests, unchanged, against the current code. `.ci/compatibility` builds what they need first.

A test may fail only if released-failures.txt lists it. Test files that a later release has unchanged are left to that one.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
TARGET = (ROOT / os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
LISTED_FAILURES = ROOT / ".ci/released-failures.txt"
REASONS = ("internals", "wrong result", "contradiction")

TESTED_CRATES = ("crdt", "crdt/kit", "crdt/vault", "sync-daemon")
CLIENTS = "sync-daemon/tests/clients"

RUST_RESULT = re.compile(r"^test (.+) \.\.\. (ok|FAILED)$", re.MULTILINE)
# A result in Node's TAP output, and the block of details below it.
NODE_RESULT = re.compile(r"^( *)(ok|not ok) \d+ - ([^\n]*)\n(.*?)^\1  \.\.\.$", re.MULTILINE | re.DOTALL)
# A test file with one of these runs the samples of its release's manual, or its examples.
READS_MANUAL = re.compile(r"docs/|examples/|README|support/(manual|shell)")
MANUAL = ("README.md", "docs", "examples")
# Stands for the name of a test if a suite fails to compile, crashes, or has no tests.
WHOLE_SUITE = "(the whole suite)"


@dataclass
class Suite:
    """A test file of Node or a test program of Cargo."""

    name: str
    command: list[str]
    folder: Path

    def run(self, log: Path) -> tuple[int, list[str]]:
        """Returns the number of tests that have passed, and the names of those that have failed."""
        with log.open("w") as file:
            ended = subprocess.run(self.command, cwd=self.folder, stdout=file, stderr=file, check=False)
        output = log.read_text(errors="replace")
        results = node_results(output) if self.command[0] == "node" else RUST_RESULT.findall(output)
        failed = [name for name, verdict in results if verdict != "ok"]
        passed = len(results) - len(failed)

        # A listed failure must not hide a crash that has kept the later tests from running.
        has_summary = re.search(r"^(test result: |# tests )", output, re.MULTILINE) is not None
        is_explained = ended.returncode == 0 or bool(failed)
        has_tests = bool(results) or " # SKIP" in output or "--skip" in self.command
        if not (has_tests and has_summary and is_explained):
            failed.append(WHOLE_SUITE)
        return passed, failed


def node_results(output: str) -> list[tuple[str, str]]:
    results = []
    for _, verdict, name, details in NODE_RESULT.findall(output):
        if "failureType: 'subtestsFailed'" in details or " # SKIP" in name:
            continue
        results.append((name, verdict))
    # This is all that Node says of an exception outside of any test.
    if re.search(r"^# Error: ", output, re.MULTILINE):
        results.append((WHOLE_SUITE, "not ok"))
    return results


def unpack(release: str, tree: Path, *paths: str) -> None:
    archive = subprocess.check_output(["git", "archive", release, *paths], cwd=ROOT)
    tree.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", tree], input=archive, check=True)


def overlay(release: str, tree: Path, released_paths: list[str]) -> None:
    """Copies the current sources, and takes some paths from the release instead."""
    listing = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
    for name in subprocess.check_output(listing, cwd=ROOT, text=True).splitlines():
        if name.startswith(tuple(released_paths)) or not (ROOT / name).is_file():
            continue
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        # The copy keeps the file's time, so that Cargo reuses the libraries that it has built.
        shutil.copy2(ROOT / name, tree / name)
    unpack(release, tree, *released_paths)


def object_ids(release: str, *paths: str) -> str:
    """Git's ids of these files and folders in a release. They are equal in two releases if the contents are."""
    return subprocess.check_output(["git", "ls-tree", release, "--", *paths], cwd=ROOT, text=True)


def is_repeated(release: str, later: list[str], *paths: str) -> bool:
    """Whether one of the later releases has the same content at these paths."""
    own = object_ids(release, *paths)
    return any(object_ids(other, *paths) == own for other in later)


def cargo_test(*arguments: str) -> list[str]:
    return ["cargo", "test", "--workspace", "--no-fail-fast", "--target-dir", str(TARGET), *arguments]


def module_filters(release: str, later: list[str], tree: Path, folder: str) -> list[str] | None:
    """The arguments that leave out the repeated modules of a test program; `None` if all of it is repeated."""
    if is_repeated(release, later, folder):
        return None
    modules = sorted(file.stem for file in (tree / folder).glob("*.rs") if file.stem != "main")
    repeated = [name for name in modules if is_repeated(release, later, f"{folder}/{name}.rs", f"{folder}/{name}")]
    changed_files = [
        file for name in modules if name not in repeated for file in (tree / folder).glob(f"{name}/**/*.rs")
    ]
    changed = [name for name in modules if name not in repeated] + [file.stem for file in changed_files]

    filters = []
    for name in repeated:
        # A filter matches anywhere in the path of a test, so `text::` would also leave out `rich_text::`.
        if not any(other.endswith(name) for other in changed):
            filters += ["--skip", f"{name}::"]
    return filters


def rust_suites(release: str, later: list[str], tree: Path) -> list[Suite]:
    overlay(release, tree, [f"{crate}/tests/" for crate in TESTED_CRATES])
    # These tests look for the examples beside the folder of their own program, where Cargo does not put it any more.
    apps = tree / "sync-daemon/tests/daemon/apps.rs"
    beside_daemon = 'Path::new(env!("CARGO_BIN_EXE_sync-daemon")).with_file_name('
    apps.write_text(apps.read_text().replace("tests.parent().unwrap().with_file_name(", beside_daemon))
    suites = []
    for crate in TESTED_CRATES:
        for main in sorted((tree / crate).glob("tests/*/main.rs")):
            program = main.parent.name
            folder = f"{crate}/tests/{program}"
            filters = module_filters(release, later, tree, folder)
            if filters is None:
                continue
            # Under its own name, the program would replace the current one in the target folder.
            target = f"released-{release}-{program}"
            with (tree / crate / "Cargo.toml").open("a") as manifest:
                manifest.write(f'\n[[test]]\nname = "{target}"\npath = "tests/{program}/main.rs"\n')
            suites.append(Suite(folder, cargo_test("--test", target, "--", *filters), tree))
    return suites


def manual_suites(release: str, later: list[str], tree: Path) -> list[Suite]:
    """The samples in Rust. The tests of the package and of the clients run the others."""
    if is_repeated(release, later, *MANUAL):
        return []
    overlay(release, tree, ["README.md", "docs/", "manual-tests/src/"])
    return [Suite("manual-tests", cargo_test("--doc", "--", "manual-tests/"), tree)]


def node_suites(release: str, later: list[str], tree: Path, package: str, pattern: str) -> list[Suite]:
    """Gives the release's tests their own dependencies, and the current build of the npm package."""
    installed = tree / "installed"
    if not installed.exists():
        unpack(release, tree)
        for folder in ("js", "examples/web", CLIENTS):
            subprocess.run(["npm", "ci", "--no-audit", "--no-fund", "--silent"], cwd=tree / folder, check=True)
        subprocess.run(["npm", "run", "--silent", "build-sqlite"], cwd=tree / CLIENTS, check=True)
        installed.touch()
    for folder in ("js/dist", "js/src"):
        shutil.rmtree(tree / folder, ignore_errors=True)
        shutil.copytree(ROOT / folder, tree / folder)
    for name in ("js/package.json", "LICENSE-APACHE", "LICENSE-MIT"):
        shutil.copy(ROOT / name, tree / "js")

    suites = []
    for file in sorted((tree / package).glob(pattern)):
        name = str(file.relative_to(tree))
        inputs = MANUAL if READS_MANUAL.search(file.read_text()) else ()
        if is_repeated(release, later, name, *inputs):
            continue
        # With --test, a parent process would print a summary even after a crash.
        command = ["node", "--test-force-exit", "--test-reporter=tap", str(file)]
        suites.append(Suite(name, command, tree / package))
    return suites


def suites_of(release: str, later: list[str], area: str, home: Path, scratch: Path) -> list[Suite]:
    # Rust sources must lie outside the target folder. Cargo would go on watching a copy in there instead of the
    # checkout, and later builds would miss edits.
    if area == "rust":
        return rust_suites(release, later, scratch)
    if area == "manual":
        return manual_suites(release, later, scratch)
    if area == "npm":
        return node_suites(release, later, home / "node-tests", "js", "tests/*.test.mjs")
    return node_suites(release, later, home / "node-tests", CLIENTS, "*.test.mjs")


def listed_failures(release: str) -> set[tuple[str, str]]:
    """The suite and the name of each test of a release that may fail."""
    listed = set()
    for number, line in enumerate(LISTED_FAILURES.read_text(encoding="utf-8-sig").splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        fields = [field.strip() for field in line.split("|", 3)]
        if len(fields) != 4 or fields[1] not in REASONS:
            sys.exit(f"{LISTED_FAILURES}:{number}: expected RELEASE | REASON | SUITE | TEST, with a reason in {REASONS}")
        if fields[0] == release:
            listed.add((fields[2], fields[3]))
    return listed


def run_all(suites: list[Suite], listed: set[tuple[str, str]], logs: Path) -> bool:
    """Returns whether only listed tests have failed."""
    logs.mkdir(parents=True, exist_ok=True)
    paths = [logs / (suite.name.replace("/", "-") + ".log") for suite in suites]
    total_passed = 0
    excused = 0
    unexpected = 0
    with ThreadPoolExecutor(max_workers=2) as pool:
        for suite, log, (passed, failed) in zip(suites, paths, pool.map(Suite.run, suites, paths), strict=True):
            print(f"{suite.name}: {passed} of {passed + len(failed)} pass", flush=True)
            total_passed += passed
            for listed_suite, name in sorted(listed):
                if listed_suite == suite.name and name not in failed:
                    print(f"  listed, but has not failed: {name}")
            for name in failed:
                if (suite.name, name) in listed:
                    excused += 1
                else:
                    unexpected += 1
                    print(f"  FAILED: {name}\n  see {log}", flush=True)
    print(f"{total_passed} passed, {unexpected} failed, and {excused} failed as listed")
    return unexpected == 0


def main(scratch: Path) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", help="its commit")
    parser.add_argument("area", choices=["rust", "manual", "npm", "clients"])
    parser.add_argument("pattern", nargs="?", default="", help="a regular expression that selects suites by their paths")
    parser.add_argument("--later", nargs="*", default=[], help="the later releases whose tests are run too")
    arguments = parser.parse_args()

    listed = listed_failures(arguments.release)
    home = TARGET / "released" / arguments.release
    suites = suites_of(arguments.release, arguments.later, arguments.area, home, scratch)
    selected = [suite for suite in suites if re.search(arguments.pattern, suite.name)]
    if not selected and not arguments.later:
        sys.exit(f"no suite of {arguments.release} matches {arguments.pattern!r}")
    if not run_all(selected, listed, home / "logs"):
        sys.exit(f"tests of {arguments.release} fail on the current code")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(Path(temporary))
