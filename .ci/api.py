"""Checks that the working tree still offers the public Rust API of each release.

The API is read from rustdoc's JSON and reduced to facts, such as the signature of a method. Every fact of a release
must still hold. Unlike cargo-semver-checks, this follows re-exports from one of our crates to another.

Signatures are compared as text, so a compatible change can be reported too. List those in api-accepted.txt.
"""

import argparse
import json
import os
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
# The packages that users depend on. The other crates matter only as far as these re-export them.
PACKAGES = ["crdt", "crdt-derive", "crdt-kit", "sync-daemon"]
# Users cannot name these in stable Rust.
UNSTABLE_TRAITS = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}

Json = Any


@dataclass(frozen=True)
class Definition:
    """Identifies an item across crates by the place where it is defined."""

    kind: str
    path: tuple[str, ...]


@dataclass
class Item:
    """An item of rustdoc's JSON, with the crate in which its ids are valid."""

    crate: Json
    json: Json

    def __post_init__(self) -> None:
        [(self.kind, self.inner)] = self.json["inner"].items()
        self.name: str = self.json["name"]
        is_internal = (self.kind, self.name) == ("module", "internal")
        self.hidden = is_internal or {"other": "#[doc(hidden)]"} in self.json["attrs"]
        self.exhaustive = "non_exhaustive" not in self.json["attrs"]

    def children(self, ids: Iterable[int | None]) -> list["Item"]:
        """The items with these ids, without those that are private."""
        index = self.crate["index"]
        return [Item(self.crate, index[str(id)]) for id in ids if str(id) in index]

    def definition(self, id: int, name: str = "") -> Definition:
        """A private trait in a bound is not listed, and has only the name that the source gives it."""
        summary = self.crate["paths"].get(str(id), {"kind": "private", "path": [name.rpartition("::")[2]]})
        return Definition(summary["kind"], tuple(summary["path"]))

    def own_definition(self) -> Definition | None:
        if self.kind == "proc_macro":  # Its entry in `paths` has another id.
            [root] = self.children([self.crate["root"]])
            return Definition(f"proc_{self.inner['kind']}", (root.name, self.name))
        return self.definition(self.json["id"]) if str(self.json["id"]) in self.crate["paths"] else None

    def mentions(self, json: Json) -> Iterator[Definition]:
        """The types and traits that a part of this item names, outermost first."""
        if isinstance(json, dict):
            if "path" in json and "id" in json:
                yield self.definition(json["id"], json["path"])
            json = list(json.values())
        if isinstance(json, list):
            for part in json:
                yield from self.mentions(part)


class Crates:
    """The items of our crates, and the paths under which users can name them."""

    def __init__(self, crates: list[Json], packages: list[str]) -> None:
        items = [Item(crate, json) for crate in crates for json in crate["index"].values() if json["crate_id"] == 0]
        self.items = {definition: item for item in items if (definition := item.own_definition())}
        # An impl can be in another crate than its type, so a type's own list of impls is not enough.
        self.impls: dict[Definition, list[Item]] = defaultdict(list)
        for item in items:
            if item.kind == "impl" and not item.hidden and not item.inner["blanket_impl"]:
                for owner in self.in_header(item)[:1]:
                    self.impls[owner].append(item)
        self.paths: dict[Definition, list[str]] = defaultdict(list)
        for package in packages:
            root = package.replace("-", "_")
            self.visit(Definition("module", (root,)), root)

    def in_header(self, impl: Item) -> list[Definition]:
        """Our types and traits in the header of an impl."""
        return [found for found in impl.mentions([impl.inner["for"], impl.inner["trait"]]) if found in self.items]

    def visit(self, definition: Definition, path: str) -> None:
        # A type that has been renamed keeps its former name as a deprecated alias.
        alias = self.items.get(definition)
        if alias and alias.kind == "type_alias" and alias.json["deprecation"]:
            definition = next(alias.mentions(alias.inner["type"]))
        self.paths[definition].append(path)
        if definition.kind == "module" and definition in self.items:
            for (name, _), child in self.exports(self.items[definition]).items():
                if child:
                    self.visit(child, f"{path}::{name}")

    def exports(self, parent: Item) -> dict[tuple[str, str], Definition | None]:
        """What a module or an enum exports, by name and namespace. A hidden name maps to None: it still shadows."""
        named: dict[tuple[str, str], Definition | None] = {}
        globbed: dict[tuple[str, str], Definition | None] = {}
        for child in parent.children(parent.inner["items" if parent.kind == "module" else "variants"]):
            is_use = child.kind == "use"
            target = child.definition(child.inner["id"]) if is_use else child.own_definition()
            assert target, f"{child.name} has no path"
            if not (is_use and child.inner["is_glob"]):
                hidden = child.hidden or (target in self.items and self.items[target].hidden)
                named[child.inner["name"] if is_use else child.name, namespace(target)] = None if hidden else target
            elif not child.hidden:
                globbed |= self.exports(self.items[target])
        return globbed | named


def namespace(definition: Definition) -> str:
    if definition.kind == "macro" or definition.kind.startswith("proc_"):
        return "macro"
    return "value" if definition.kind in ("function", "constant", "static") else "type"


class Api:
    """The facts that users can rely on, by subject, and the lists that must not grow."""

    def __init__(self, docs: Json, release: "Api | None" = None) -> None:
        self.facts: dict[str, set[str]] = defaultdict(set)
        # The fields of a literal, the variants of an exhaustive match, and the required items of a trait.
        self.closed: dict[str, set[str]] = {}
        # The other packages take and return types of `crdt`, which users name by their paths there.
        packages = sorted({"crdt", *docs["features"]})
        self.crates = Crates(docs["crates"], packages)
        # A type is named by its shortest path in the release, so that neither moving it nor a new path renames it.
        self.released: set[str] = (
            release.released if release else {path for paths in self.crates.paths.values() for path in paths}
        )
        # This list grows: a signature can hand out a type that has no public path.
        self.reachable = list(self.crates.paths)
        for definition in self.reachable:
            if definition.kind == "function" and definition in self.crates.items:
                # Two names of a type must stay one type, but those of a function only need to keep its signature.
                for path in self.crates.paths[definition]:
                    self.describe(path, self.crates.items[definition])
                continue
            for path in self.crates.paths.get(definition, []):
                self.facts[path].add(f"{definition.kind} {self.name(definition)}")
            if definition in self.crates.items:
                self.describe(self.name(definition), self.crates.items[definition])
                for impl in self.crates.impls[definition]:
                    self.describe_impl(definition, impl)
        for package, features in docs["features"].items():
            for feature in features:
                self.facts[f"{package}/{feature}"] = {f"enables {other}" for other in enabled(features, feature)}

    def name(self, definition: Definition) -> str:
        if definition not in self.crates.items:
            crate, name = definition.path[0], definition.path[-1]
            return name if crate in ("core", "alloc", "std") or definition.kind == "private" else f"{crate}::{name}"
        if definition not in self.crates.paths and definition not in self.reachable:
            self.reachable.append(definition)
        paths = [path for path in self.crates.paths.get(definition, []) if path in self.released]
        return min(paths, key=lambda path: (path.count("::"), path), default=definition.path[-1])

    def describe(self, name: str, item: Item) -> None:
        inner = item.inner
        show = Printer(self, item)
        facts = self.facts[name]
        match item.kind:
            case "struct" | "variant":
                self.describe_fields(name, item)
            case "enum":
                variants = [variant for variant in item.children(inner["variants"]) if not variant.hidden]
                for variant in variants:
                    self.facts[f"{name}::{variant.name}"].add("variant")
                    self.describe_fields(f"{name}::{variant.name}", variant)
                if item.exhaustive and len(variants) == len(inner["variants"]):
                    self.closed[f"a match on {name}"] = {variant.name for variant in variants}
            case "trait":
                facts.add(f"supertraits: {show.bounds(inner['bounds'])}")
                if inner["is_dyn_compatible"]:
                    facts.add("dyn compatible")
                members = item.children(inner["items"])
                self.describe_members(name, members, show)
                self.closed[f"an impl of {name}"] = {member.name for member in members if is_required(member)}
            case "proc_macro":
                facts.update(f"attribute {helper}" for helper in inner["helpers"])
            case "function" | "constant" | "static" | "type_alias":
                facts.update(show.member(item))
        if item.kind in ("struct", "enum", "trait", "type_alias"):
            facts.add(f"generics: {show.generics(inner['generics'])}")

    def describe_fields(self, name: str, item: Item) -> None:
        complete = True
        match item.inner["kind"]:
            case {"tuple": ids}:
                shape = "tuple"
            case {"plain": body} | {"struct": body}:
                shape = "struct"
                ids = body["fields"]
                complete = not body["has_stripped_fields"]
            case _:
                shape = "unit"
                ids = []
        fields = [field for field in item.children(ids) if not field.hidden]
        for field in fields:
            self.facts[f"{name}.{field.name}"].add(Printer(self, item).type(field.inner))
        if item.exhaustive and complete and len(fields) == len(ids):
            self.closed[f"a {shape} literal of {name}"] = {field.name for field in fields}

    def describe_impl(self, owner: Definition, impl: Item) -> None:
        inner = impl.inner
        if inner["is_negative"] or any(
            other != owner and other not in self.crates.paths for other in self.crates.in_header(impl)
        ):
            return
        show = Printer(self, impl)
        show.self_type = show.type(inner["for"])
        generics = show.generics(inner["generics"])
        members = impl.children(inner["items"])
        if not inner["trait"]:
            self.describe_members(self.name(owner), members, show, f" in impl {show.self_type} {generics}".rstrip())
        elif (trait := show.path(inner["trait"])) not in UNSTABLE_TRAITS:
            subject = f"impl {trait} for {show.self_type}"
            self.facts[subject].add(f"generics: {generics}")
            self.describe_members(subject, [member for member in members if member.kind == "assoc_type"], show)

    def describe_members(self, owner: str, members: list[Item], show: "Printer", context: str = "") -> None:
        for member in members:
            if not member.hidden:
                self.facts[f"{owner}::{member.name}"].update(fact + context for fact in show.member(member))


def is_required(member: Item) -> bool:
    """Whether an item of a trait has no default."""
    return not member.inner[{"function": "has_body", "assoc_type": "type", "assoc_const": "value"}[member.kind]]


def enabled(features: dict[str, list[str]], feature: str) -> set[str]:
    """A feature and the features of the same package that it turns on."""
    return {feature}.union(*(enabled(features, other) for other in features[feature] if other in features))


@dataclass
class Printer:
    """Writes signatures much as Rust does, but in a normal form: without names of parameters, and with sorted bounds."""

    api: Api
    item: Item
    self_type: str = "Self"

    def member(self, item: Item) -> Iterator[str]:
        inner = item.inner
        if item.kind == "function":
            qualifiers = "".join(f"{word} " for word in ("async", "unsafe") if inner["header"][f"is_{word}"])
            yield f"{qualifiers}fn{self.signature(inner['sig'])} {self.generics(inner['generics'])}".rstrip()
            if inner["header"]["is_const"]:
                yield "const"
        else:
            bounds = f": {self.bounds(inner['bounds'])}" if inner.get("bounds") else ""
            yield f"{item.kind}{bounds} = {self.type(inner['type'])}"

    def signature(self, sig: Json) -> str:
        inputs = [("self: " if name == "self" else "") + self.type(type) for name, type in sig["inputs"]]
        return f"({', '.join(inputs)}) -> {self.type(sig['output'])}"

    def generics(self, generics: Json) -> str:
        parameters = []
        bounds: dict[str, list[Json]] = defaultdict(list)
        for parameter in generics["params"]:
            name = parameter["name"]
            match parameter["kind"]:
                case {"type": {"is_synthetic": True}}:
                    pass  # An `impl Trait` is shown in its place.
                case {"type": {"bounds": own, "default": default}}:
                    parameters.append(f"{name} = {self.type(default)}" if default else name)
                    bounds[name] += own
                case {"const": {"type": type}}:
                    parameters.append(f"const {name}: {self.type(type)}")
                case {"lifetime": {"outlives": lifetimes}}:
                    parameters.append(name)
                    bounds[name] += [{"outlives": lifetime} for lifetime in lifetimes]
        for predicate in generics["where_predicates"]:
            match predicate:
                case {"bound_predicate": {"type": type, "bounds": own}}:
                    bounds[self.type(type)] += own
                case {"lifetime_predicate": {"lifetime": name, "outlives": lifetimes}}:
                    bounds[name] += [{"outlives": lifetime} for lifetime in lifetimes]
        clauses = ", ".join(f"{name}: {self.bounds(own)}" for name, own in sorted(bounds.items()) if own)
        return (f"<{', '.join(parameters)}>" if parameters else "") + (f" where {clauses}" if clauses else "")

    def bounds(self, bounds: list[Json]) -> str:
        return " + ".join(sorted({self.type(bound) for bound in bounds}))

    def path(self, path: Json) -> str:
        return self.api.name(self.item.definition(path["id"], path["path"])) + self.arguments(path["args"])

    def arguments(self, arguments: Json) -> str:
        match arguments:
            case {"parenthesized": {"inputs": inputs, "output": output}}:
                return f"{self.type({'tuple': inputs})} -> {self.type(output)}"
            case {"angle_bracketed": {"args": types, "constraints": constraints}} if types or constraints:
                return f"<{', '.join(map(self.type, types + constraints))}>"
        return ""

    def type(self, type: Json) -> str:
        """Writes a type, a bound or a generic argument."""
        match type:
            case None:
                return "()"
            case {"generic": "Self"}:
                return self.self_type
            case {"generic": str(text)} | {"primitive": str(text)} | {"constant": {"expr": str(text)}}:
                return text
            case {"resolved_path": path}:
                return self.path(path)
            case {"borrowed_ref": {"lifetime": lifetime, "is_mutable": mutable, "type": target}}:
                lifetime = "" if lifetime in (None, "'_") else f"{lifetime} "
                return f"&{lifetime}{'mut ' if mutable else ''}{self.type(target)}"
            case {"tuple": types}:
                return f"({', '.join(map(self.type, types))})"
            case {"slice": element}:
                return f"[{self.type(element)}]"
            case {"array": {"type": element, "len": length}}:
                return f"[{self.type(element)}; {length}]"
            case {"function_pointer": {"sig": sig}}:
                return f"fn{self.signature(sig)}"
            case {"impl_trait": bounds}:
                return f"impl {self.bounds(bounds)}"
            case {"dyn_trait": {"traits": traits, "lifetime": lifetime}}:
                lifetimes = [{"outlives": lifetime}] if lifetime else []
                return f"dyn {self.bounds([{'trait_bound': trait} for trait in traits] + lifetimes)}"
            case {"qualified_path": {"self_type": owner, "name": name, "args": arguments}}:
                return f"{self.type(owner)}::{name}{self.arguments(arguments)}"
            case {"trait_bound": bound}:
                return ("?" if bound.get("modifier") == "maybe" else "") + self.path(bound["trait"])
            case {"outlives": str(text)} | {"lifetime": str(text)} | {"param": str(text)}:
                return text
            case {"use": captured}:
                return f"use<{', '.join(map(self.type, captured))}>"
            case {"const": {"expr": str(text)}}:
                return text
            case {"name": name, "binding": {"equality": term}}:
                return f"{name} = {self.type(term)}"
            case {"name": name, "binding": {"constraint": bounds}}:
                return f"{name}: {self.bounds(bounds)}"
            case {"type": inner}:
                return self.type(inner)
        raise ValueError(f"unknown in rustdoc's JSON: {type}")


def breaks(old: Api, new: Api) -> Iterator[str]:
    for subject, facts in old.facts.items():
        now = new.facts.get(subject, set())
        if facts and not now:
            yield f"{subject} is gone"
        elif lost := facts - now:
            yield f"{subject}: {' | '.join(sorted(lost))} became {' | '.join(sorted(now - facts)) or 'untrue'}"
    for subject, names in old.closed.items():
        if subject not in new.closed:
            yield f"{subject} is no longer possible as before"
        elif added := new.closed[subject] - names:
            yield f"{subject} now needs {', '.join(sorted(added))}"


def run(*command: str, folder: Path = HERE, **env: str) -> str:
    return subprocess.run(command, cwd=folder, env=os.environ | env, stdout=subprocess.PIPE, text=True, check=True).stdout


def document(source: Path, only: str | None, **env: str) -> Json:
    """Runs rustdoc on our packages and the crates of the workspace that they use."""
    metadata = json.loads(run("cargo", "metadata", "--format-version=1", "--no-deps", folder=source, **env))
    members = {package["name"]: package["features"] for package in metadata["packages"]}
    if only:
        package, _, feature = only.partition("/")
        packages = [package]
        features = ["--no-default-features", f"--features={feature}"]
    else:
        packages = PACKAGES
        features = ["--all-features"]

    output = Path(metadata["target_directory"], "doc")
    for file in output.glob("*.json"):
        file.unlink()
    env["OUR_CRATES"] = " ".join(members)
    env["RUSTDOC"] = str(HERE / "rustdoc-unstable")
    env["RUSTDOCFLAGS"] = "-Zunstable-options --output-format=json --document-hidden-items --cap-lints=allow"
    run("cargo", "doc", "-q", "--locked", "--lib", *features, *(f"-p{name}" for name in packages), folder=source, **env)
    return {
        "crates": [json.loads(file.read_bytes()) for file in output.glob("*.json")],
        "features": {name: members[name] for name in packages},
    }


def document_release(release: Path, only: str | None) -> Json:
    """Like `document`, but keeps the result for as long as the toolchain stays the same."""
    version = run("rustdoc", "--version").split()[1]
    cache = release / f"api-{version}-{(only or 'all').replace('/', '-')}.json"
    if not cache.exists():
        # The releases share a target directory, where Cargo tells their crates apart only by the times of the files.
        for file in (release / "source").rglob("*.rs"):
            file.touch()
        docs = document(release / "source", only, CARGO_TARGET_DIR=str(release.parent / "target"))
        cache.write_text(json.dumps(docs))
    return json.loads(cache.read_bytes())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("releases", nargs="+", type=Path, help="a folder whose subfolder `source` holds a release")
    parser.add_argument("--only", metavar="PACKAGE[/FEATURE]", help="one package, with no feature or only this one")
    parser.add_argument("--added", action="store_true", help="also list what has become public")
    args = parser.parse_args()

    accepted = set((HERE / "api-accepted.txt").read_text().splitlines())
    current = document(HERE.parent, args.only)
    failed = False
    for release in args.releases:
        old = Api(document_release(release.resolve(), args.only))
        new = Api(current, old)
        added = sorted(subject for subject, facts in new.facts.items() if facts and subject not in old.facts)
        broken = sorted(set(breaks(old, new)) - accepted)
        for subject in added if args.added else []:
            print(f"added: {subject}")
        for line in broken:
            print(f"broken: {line}")
        print(f"{release.name}, {args.only or 'all features'}: {len(old.facts)} items, {len(broken)} broken, {len(added)} added")
        failed |= bool(broken)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
