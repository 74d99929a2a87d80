//! Checks the repository: files and tests that documents name exist, examples are declared, imports form no
//! cycle, and files are created through one module.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // a test may

#[path = "tidy/imports.rs"]
mod imports;

use std::path::{Path, PathBuf};

fn top() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

#[test]
fn files_named_in_the_architecture_exist() {
    let text = std::fs::read_to_string(top().join("ARCHITECTURE.md")).unwrap();
    let text = text + &std::fs::read_to_string(top().join("docs/internals/design.md")).unwrap();
    // A path may start at the top of the repository, at a crate's sources, or anywhere in between.
    let roots = crate_roots();
    let dirs: Vec<&Path> =
        roots.iter().flat_map(|root| root.ancestors()).filter(|dir| dir.starts_with(top())).collect();
    let mut count = 0;
    let paths =
        text.split('`').skip(1).step_by(2).filter(|word| word.contains('/') && !word.contains([' ', '*']));
    for path in paths {
        let somewhere = dirs.iter().any(|dir| dir.join(path).exists());
        assert!(somewhere, "{path} does not exist");
        count += 1;
    }
    assert!(count > 20, "only {count} files were found in the text");
}

/// The table of what broke in neighbours names tests that exist.
#[test]
fn tests_named_beside_what_broke_elsewhere_exist() {
    let table = std::fs::read_to_string(top().join("crdt/tests/documents/known_bugs.rs")).unwrap();
    let mut all = String::new();
    for dir in ["crdt", "sync-daemon"] {
        each_source(&top().join(dir), &mut |_, text| all += text);
    }
    let names = table.lines().filter(|line| line.starts_with("//! |")).flat_map(|line| line.split('`'));
    let tests: Vec<&str> = names.filter_map(|name| Some(name.split_once("::")?.1)).collect();
    assert!(tests.len() > 25, "{}", tests.len());
    for test in tests {
        assert!(all.contains(&format!("fn {test}(")), "{test} does not exist");
    }
}

#[test]
fn examples_are_declared() {
    let manifests = ["crdt", "sync-daemon"]
        .map(|dir| std::fs::read_to_string(top().join(dir).join("Cargo.toml")).unwrap());
    let examples: Vec<_> = std::fs::read_dir(top().join("examples")).unwrap().collect();
    assert!(!examples.is_empty());
    for example in examples {
        let name = example.unwrap().file_name().into_string().unwrap();
        let is_rust = |path: std::path::PathBuf| path.extension().is_some_and(|extension| extension == "rs");
        let path = top().join("examples").join(&name);
        if name == "README.md" {
            continue;
        }
        if path.is_dir() && !std::fs::read_dir(path).unwrap().any(|file| is_rust(file.unwrap().path())) {
            continue; // an example in another language
        }
        let declared = manifests.iter().any(|manifest| manifest.contains(&format!("../examples/{name}")));
        assert!(declared, "{name} is declared by no crate");
    }
}

#[test]
fn examples_are_in_their_index() {
    let index = std::fs::read_to_string(top().join("examples/README.md")).unwrap();
    for example in std::fs::read_dir(top().join("examples")).unwrap() {
        let name = example.unwrap().file_name().into_string().unwrap();
        if name != "README.md" {
            assert!(index.contains(&format!("]({name}")), "examples/README.md does not link to {name}");
        }
    }
}

#[test]
fn numbered_examples_are_short() {
    let mut count = 0;
    for example in std::fs::read_dir(top().join("examples")).unwrap() {
        let path = example.unwrap().path();
        if path.file_name().unwrap().to_string_lossy().starts_with(|c: char| c.is_ascii_digit()) {
            let lines = std::fs::read_to_string(&path).unwrap().lines().count();
            assert!(lines < 80, "{} has {lines} lines", path.display());
            count += 1;
        }
    }
    assert!(count >= 15);
}

/// Errors of the library can get more variants and fields.
#[test]
fn error_types_are_open() {
    let mut count = 0;
    each_source(&top().join("crdt"), &mut |path, text| {
        for error in text.lines().filter_map(|line| line.strip_prefix("messages! { ")?.split(' ').next()) {
            let is_it = |line: &&str| {
                let words: Vec<&str> = line.split([' ', ';', '(']).take(3).collect();
                words == ["pub", "enum", error] || words == ["pub", "struct", error]
            };
            let mut upwards = text.lines().rev().skip_while(|line| !is_it(line));
            if upwards.next().is_some() {
                let mut attributes = upwards.take_while(|line| line.starts_with("#["));
                assert!(attributes.any(|it| it == "#[non_exhaustive]"), "{}: {error}", path.display());
                count += 1;
            }
        }
    });
    assert!(count >= 14, "only {count} error types were found");
}

/// The root files of all libraries and programs in `crdt/` and `sync-daemon/`.
fn crate_roots() -> Vec<PathBuf> {
    let mut roots = Vec::new();
    for dir in ["crdt", "sync-daemon"] {
        each_source(&top().join(dir), &mut |path, _| {
            let is_in_src = path.strip_prefix(top()).unwrap().iter().any(|part| part == "src");
            if is_in_src && (path.ends_with("lib.rs") || path.ends_with("main.rs")) {
                roots.push(path.to_owned());
            }
        });
    }
    assert!(roots.len() >= 10, "only these crates were found: {roots:?}");
    roots
}

#[test]
fn top_modules_form_no_cycle() {
    let describe =
        |root: PathBuf| Some(format!("{}: {}", root.display(), imports::cycle(&root)?.join(" -> ")));
    let cycles: Vec<String> = crate_roots().into_iter().filter_map(describe).collect();
    assert!(cycles.is_empty(), "modules import each other: {cycles:#?}");
}

/// The standard library's calls leave the mode to the umask. Clippy could forbid them too, but not only outside of tests.
#[test]
fn files_are_created_through_the_module_private() {
    const CALLS: [&str; 8] = [
        "fs::write(",
        "File::create",
        "fs::create_dir",
        "DirBuilder",
        ".create(true)",
        ".create_new(true)",
        "tempdir(",
        "tempdir_in(",
    ];
    // Manual pages are for all users of a machine.
    const EXCEPTIONS: [&str; 2] = ["platform/private.rs", "cli/manual.rs"];
    let mut found = Vec::new();
    for dir in ["sync-daemon", "native/ffi"] {
        each_source(&top().join(dir), &mut |path, text| {
            let path = path.strip_prefix(top()).unwrap();
            let is_product =
                path.iter().any(|part| part == "src") && !path.to_string_lossy().contains("tests");
            if !is_product || EXCEPTIONS.iter().any(|exception| path.ends_with(exception)) {
                return;
            }
            let lines = text.lines().map(str::trim).take_while(|line| *line != "mod tests {");
            let code: String = lines.filter(|line| !line.starts_with("//")).collect();
            for statement in
                code.split([';', '}']).filter(|statement| !statement.contains("private::options()"))
            {
                if CALLS.iter().any(|call| statement.contains(call)) {
                    found.push(format!("{}: {statement}", path.display()));
                }
            }
        });
    }
    assert!(found.is_empty(), "use `platform::private` instead: {found:#?}");
}

fn each_source(dir: &Path, see: &mut impl FnMut(&Path, &str)) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !path.ends_with("node_modules") && !path.ends_with("target") {
            each_source(&path, see);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            see(&path, &std::fs::read_to_string(&path).unwrap());
        }
    }
}
