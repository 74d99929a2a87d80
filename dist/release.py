#!/usr/bin/env python3
"""Builds the files of a release for this machine's platform. docs/installing.md describes them."""

import argparse
import base64
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import zipfile
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
ADAPTERS = ROOT / "crdt/kit/adapters"
NATIVE = ROOT / "native"
TEMPLATES = ROOT / "dist/npm"

# The files that dist/npm/crdt-fuzz.json exports.
FUZZER_MODULES = [
    ADAPTERS / "javascript/crdt-fuzz.mjs",
    ADAPTERS / "apps/crdt-fuzz-apps.mjs",
    ADAPTERS / "apps/crdt-fuzz-apps.d.mts",
]

# Rust's targets, and Node's names for their operating system and processor.
PLATFORMS = {
    "aarch64-apple-darwin": "darwin-arm64",
    "aarch64-unknown-linux-gnu": "linux-arm64",
    "x86_64-apple-darwin": "darwin-x64",
    "x86_64-pc-windows-msvc": "win32-x64",
    "x86_64-unknown-linux-gnu": "linux-x64",
}

# The oldest glibc on which a portable release runs. docs/installing.md and the release workflow name it too.
GLIBC = "2.28"

# The name of the library of native/ffi, by operating system.
NATIVE_LIBRARIES = {
    "darwin": "libsync_daemon_ffi.dylib",
    "linux": "libsync_daemon_ffi.so",
    "win32": "sync_daemon_ffi.dll",
}

# The file names under which the shells look for completions.
COMPLETIONS = {
    "bash": "sync-daemon",
    "elvish": "sync-daemon.elv",
    "fish": "sync-daemon.fish",
    "powershell": "sync-daemon.ps1",
    "zsh": "_sync-daemon",
}


class ReleaseError(Exception):
    """The reason why there is no release."""


@dataclass(frozen=True)
class Release:
    version: str
    platform: str
    profile: str
    for_registry: bool
    # The finished files. They reach the output folder only when all of them exist.
    files: Path
    # The folders that are packed into those files.
    work: Path
    # The newest glibc that the programs and the native library may need, if there is a limit.
    glibc: str | None = None

    @property
    def system(self) -> str:
        return self.platform.split("-")[0]


def find(program: str) -> str:
    # On Windows, npm is a batch file, which starts only by its full name.
    path = shutil.which(program)
    if path is None:
        raise ReleaseError(f"{program} is not on PATH; docs/installing.md says what a release needs")
    return path


def run(*command: str | Path, cwd: Path = ROOT, variables: dict[str, str] | None = None) -> str:
    """Returns the command's standard output. Its errors and its progress go to the terminal."""
    env = {**os.environ, **(variables or {})}
    done = subprocess.run(command, cwd=cwd, env=env, stdout=subprocess.PIPE, encoding="utf-8", errors="replace", check=False)
    if done.returncode != 0:
        # Some tools, such as tsc, print their errors to standard output.
        print(done.stdout[-10_000:], end="", file=sys.stderr)
        raise ReleaseError(f"`{' '.join(map(str, command))}` has failed with exit code {done.returncode}")
    return done.stdout


def step(title: str) -> None:
    print(f"== {title}", flush=True)


def read_version() -> str:
    metadata = json.loads(run(find("cargo"), "metadata", "--format-version", "1", "--no-deps"))
    version: str = next(crate["version"] for crate in metadata["packages"] if crate["name"] == "sync-daemon")
    library = json.loads((ROOT / "js/package.json").read_bytes())
    if library["version"] != version:
        raise ReleaseError(f"Cargo.toml has version {version}, but js/package.json has {library['version']}")
    return version


def read_platform() -> str:
    target = run(find("rustc"), "--print", "host-tuple").strip()
    if target not in PLATFORMS:
        raise ReleaseError(f"there are no packages for {target}, only for {', '.join(PLATFORMS)}")
    return PLATFORMS[target]


def check_glibc(program: Path, limit: str) -> None:
    """Fails if the loader of that glibc would refuse the program."""

    def numbers(version: str) -> list[int]:
        return [int(part) for part in version.split(".")]

    needs = set(re.findall(r"\bGLIBC_([\w.]+)", run(find("readelf"), "--version-info", "--wide", program)))
    if not needs:
        raise ReleaseError(f"readelf does not show which glibc {program.name} needs")
    # A version without a number, such as ABI_DT_RELR, stands for a feature of a recent loader.
    newer = sorted(need for need in needs if not need[0].isdigit() or numbers(need) > numbers(limit))
    if newer:
        raise ReleaseError(f"{program.name} needs glibc {', '.join(newer)}; build it on a system with glibc {limit}")


def new_package(release: Release, name: str, *files: Path) -> Path:
    """Makes a folder with the licences and these files."""
    folder = release.work / name
    folder.mkdir()
    for file in [*ROOT.glob("LICENSE-*"), *files]:
        shutil.copy(file, folder)
    return folder


def npm_pack(release: Release, folder: Path) -> None:
    run(find("npm"), "pack", "--loglevel", "warn", "--pack-destination", release.files, cwd=folder)


def build_library(release: Release) -> None:
    step("the npm package @sync-daemon/crdt")
    run(find("npm"), "ci", "--include", "dev", "--no-audit", "--no-fund", "--loglevel", "error", cwd=ROOT / "js")
    npm_pack(release, ROOT / "js")


def build_program(*options: str | Path) -> Path:
    """Runs `cargo build`, and returns the program that it has built."""
    output = run(find("cargo"), "build", "--locked", "--message-format", "json-render-diagnostics", *options)
    messages = map(json.loads, output.splitlines())
    return next(Path(message["executable"]) for message in messages if message.get("executable"))


def build_daemon(release: Release) -> Path:
    """Builds the daemon by itself, because in one command with the kit it would get the features of the tests."""
    step("the daemon")
    return build_program("--package", "sync-daemon", "--bin", "sync-daemon", "--profile", release.profile)


def pack_archive(release: Release, daemon: Path) -> None:
    step("the archive with the daemon")
    folder = new_package(release, f"sync-daemon-{release.version}-{release.platform}", daemon)
    completions = folder / "completions"
    completions.mkdir()
    for shell, name in COMPLETIONS.items():
        script = run(daemon, "completions", shell)
        (completions / name).write_bytes(script.encode())
    run(daemon, "man", "--dir", folder / "man1")
    kind = "zip" if release.system == "win32" else "gztar"
    shutil.make_archive(str(release.files / folder.name), kind, release.work, folder.name)


def build_wheel(release: Release, project: Path, variables: dict[str, str] | None = None) -> Path:
    """Builds the wheel of the pyproject.toml in a folder, and returns it. It is not among the release's files yet."""
    # pip installs the version of maturin that pyproject.toml names. Under pip, maturin would tag the wheel for this machine only.
    tag = f"manylinux_{release.glibc.replace('.', '_')}" if release.glibc else "pypi"
    variables = {**(variables or {}), "MATURIN_PEP517_ARGS": f"--profile {release.profile} --compatibility {tag}"}
    folder = Path(tempfile.mkdtemp(dir=release.work))
    run(sys.executable, "-m", "pip", "wheel", "--no-deps", "--wheel-dir", folder, project, variables=variables)
    [wheel] = folder.glob("*.whl")
    return wheel


def build_fuzzer_wheel(release: Release) -> Path:
    """Returns the program from the wheel, so that npm gets the same one without a second build."""
    step("the wheel with crdt-fuzz")
    path = build_wheel(release, ADAPTERS / "python")
    shutil.copy(path, release.files)
    with zipfile.ZipFile(path) as wheel:
        [member] = [name for name in wheel.namelist() if ".data/scripts/" in name]
        program = Path(wheel.extract(member, release.work))
    program.chmod(0o755)
    return program


def build_generator() -> Path:
    """Builds UniFFI's generator in the folder that native/generate uses, so that the two share one build."""
    target = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
    return build_program("--manifest-path", NATIVE / "bindgen/Cargo.toml", "--target-dir", target / "bindgen")


def read_stripped(release: Release, library: Path) -> bytes:
    """Returns the library with only the symbols that it exports. The file stays as it is."""
    if release.system == "win32":
        # MSVC has put the other symbols into a separate file.
        return library.read_bytes()
    stripped = release.work / "stripped-library"
    option = "-x" if release.system == "darwin" else "--strip-all"
    run(find("strip"), option, "-o", stripped, library)
    return stripped.read_bytes()


def copy_wheel(source: Path, destination: Path, member: str, content: bytes) -> None:
    """Copies a wheel with new content for one member, and corrects that member's hash and size in the wheel's RECORD."""
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
    record = f"{member},sha256={digest},{len(content)}"
    with zipfile.ZipFile(source) as old, zipfile.ZipFile(destination, "w") as new:
        for entry in old.infolist():
            data = content if entry.filename == member else old.read(entry)
            if entry.filename.endswith(".dist-info/RECORD"):
                lines = [record if line.startswith(f"{member},") else line for line in data.decode().splitlines()]
                data = "".join(f"{line}\n" for line in lines).encode()
            new.writestr(entry, data)


def build_client_wheel(release: Release) -> Path:
    """Returns the unstripped library from the wheel, so that Kotlin and Swift get the same one without a second build."""
    step("the wheel with the Python client")
    generator = build_generator()
    search_path = f"{generator.parent}{os.pathsep}{os.environ['PATH']}"
    unstripped = build_wheel(release, NATIVE / "python", {"PATH": search_path})

    # maturin would strip the library before the generator has read its symbols, so it is stripped afterwards.
    member = f"sync_daemon/_ffi/{NATIVE_LIBRARIES[release.system]}"
    with zipfile.ZipFile(unstripped) as wheel:
        library = Path(wheel.extract(member, release.work))
    copy_wheel(unstripped, release.files / unstripped.name, member, read_stripped(release, library))
    return library


def prepare_kotlin_tools() -> None:
    """Finds or installs what the jar needs, and fails with the name of what is missing."""
    step("the tools for Kotlin, which --without-jar does not need")
    run(find("bash"), "-euo", "pipefail", "-c", "source native/kotlin/tools.sh; need_kotlin_tools")


def pack_jar(release: Release, library: Path) -> None:
    step("the jar with the Kotlin client")
    run(find("bash"), NATIVE / "kotlin/build-jar", library, release.files, release.version)


def pack_swift_package(release: Release, library: Path) -> None:
    step("the package with the Swift client")
    run(find("bash"), NATIVE / "swift/build-package", library, release.files, release.version)


def launcher_dependencies(release: Release, name: str) -> dict[str, object]:
    programs = {f"@sync-daemon/{name}-{platform}": release.version for platform in PLATFORMS.values()}
    if release.for_registry:
        return {"optionalDependencies": programs}
    # npm asks the registry for optional dependencies, and `npm ci` fails if they are not there. It never asks for optional peers.
    return {"peerDependencies": programs, "peerDependenciesMeta": {program: {"optional": True} for program in programs}}


def pack_for_npm(release: Release, program: Path, *extras: Path) -> None:
    """Packs the program for this platform, and a launcher that depends on the packages of all platforms."""
    name = program.stem
    step(f"the npm packages of {name}")
    template = json.loads((TEMPLATES / f"{name}.json").read_bytes())

    system, processor = release.platform.split("-")
    manifest = {
        "name": f"@sync-daemon/{name}-{release.platform}",
        "version": release.version,
        "description": f"The program of the package {name} for {release.platform}",
        "license": template["license"],
        "os": [system],
        "cpu": [processor],
        # Yarn would otherwise keep the program in a zip file, where it cannot run.
        "preferUnplugged": True,
    }
    if system == "linux":
        manifest["libc"] = ["glibc"]
    folder = new_package(release, f"{name}-program", program)
    (folder / "package.json").write_text(json.dumps(manifest, indent=2))
    npm_pack(release, folder)

    manifest = {**template, "version": release.version, **launcher_dependencies(release, name)}
    folder = new_package(release, f"{name}-launcher", TEMPLATES / "launcher.mjs", *extras)
    (folder / "package.json").write_text(json.dumps(manifest, indent=2))
    npm_pack(release, folder)


def write_checksums(folder: Path) -> None:
    """Writes the format of `sha256sum`, with Unix line ends on every platform."""
    lines = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in sorted(folder.iterdir())]
    (folder / "SHA256SUMS").write_bytes("".join(lines).encode())


def make_release(profile: str, for_registry: bool, portable: bool, without_jar: bool, out: Path) -> None:
    # These checks come first, because the builds take a long time.
    out.mkdir(parents=True, exist_ok=True)
    if any(out.iterdir()):
        raise ReleaseError(f"{out} is not empty; remove it, or name another folder with --out")
    version = read_version()
    platform = read_platform()
    run(find("npm"), "--version")
    run(sys.executable, "-m", "pip", "--version")
    glibc = GLIBC if portable and platform.startswith("linux") else None
    if glibc:
        find("readelf")
    is_unix = not platform.startswith("win32")
    has_jar = is_unix and not without_jar
    if is_unix:
        find("strip")
    if has_jar:
        prepare_kotlin_tools()

    with tempfile.TemporaryDirectory() as files, tempfile.TemporaryDirectory() as work:
        release = Release(version, platform, profile, for_registry, Path(files), Path(work), glibc)
        daemon = build_daemon(release)
        if glibc:
            check_glibc(daemon, glibc)
        pack_archive(release, daemon)
        pack_for_npm(release, daemon)
        fuzzer = build_fuzzer_wheel(release)
        if glibc:
            check_glibc(fuzzer, glibc)
        pack_for_npm(release, fuzzer, *FUZZER_MODULES)
        native_library = build_client_wheel(release)
        if glibc:
            check_glibc(native_library, glibc)
        if has_jar:
            pack_jar(release, native_library)
        if is_unix:
            pack_swift_package(release, native_library)
        build_library(release)
        write_checksums(release.files)

        step(f"the release is in {out}")
        for file in sorted(release.files.iterdir()):
            print(f"{file.stat().st_size:>12,}  {file.name}")
            shutil.move(file, out)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--profile", default="release", help="Cargo's profile for the native code (default: release)")
    parser.add_argument("--out", type=Path, default=ROOT / "target/dist", help="a new or empty folder (default: target/dist)")
    parser.add_argument("--for-registry", action="store_true", help="let npm fetch the programs' packages from a registry")
    parser.add_argument("--portable", action="store_true", help=f"on Linux, fail if a file needs more than glibc {GLIBC}")
    parser.add_argument("--without-jar", action="store_true", help="leave out the Kotlin client, which needs a JDK and Kotlin")
    arguments = parser.parse_args()
    # The builds run in several folders, and each would read a relative path in its own way.
    if "CARGO_TARGET_DIR" in os.environ:
        os.environ["CARGO_TARGET_DIR"] = os.path.abspath(os.environ["CARGO_TARGET_DIR"])
    try:
        make_release(arguments.profile, arguments.for_registry, arguments.portable, arguments.without_jar, arguments.out)
    except (ReleaseError, OSError) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
