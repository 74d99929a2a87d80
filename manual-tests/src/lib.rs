//! Makes doc tests of the Rust examples in the README and in `docs/`.

/// Declares an item for each page, with the page as its documentation.
macro_rules! pages {
    ($($name:ident: $path:literal,)*) => {
        $(
            #[cfg(doctest)]
            #[doc = include_str!(concat!("../../", $path))]
            mod $name {}
        )*

        #[cfg(test)]
        const LISTED: &[&str] = &[$($path),*];
    };
}

pages! {
    readme: "README.md",
    apps_attachments: "docs/apps/attachments.md",
    apps_moves: "docs/apps/moves.md",
    apps_releases: "docs/apps/releases.md",
    apps_rights: "docs/apps/rights.md",
    apps_rust_documents: "docs/apps/rust/documents.md",
    apps_rust_editors: "docs/apps/rust/editors.md",
    apps_rust_first_app: "docs/apps/rust/first-app.md",
    apps_rust_messages: "docs/apps/rust/messages.md",
    apps_rust_replication: "docs/apps/rust/replication.md",
    apps_rust_sync: "docs/apps/rust/sync.md",
    apps_rust_typed: "docs/apps/rust/typed.md",
    apps_rust_types: "docs/apps/rust/types.md",
    apps_rust_values: "docs/apps/rust/values.md",
    apps_rust_windows: "docs/apps/rust/windows.md",
    apps_vaults: "docs/apps/vaults.md",
    backend_changes: "docs/backend/changes.md",
    backend_leases: "docs/backend/leases.md",
    concepts: "docs/concepts.md",
    fuzzing_rust: "docs/fuzzing/rust.md",
}

#[test]
fn every_page_with_rust_is_listed() -> std::io::Result<()> {
    let top = std::path::Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    let mut folders = vec![String::from("docs")];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(top.join(&folder))? {
            let entry = entry?;
            let path = format!("{folder}/{}", entry.file_name().to_string_lossy());
            if entry.file_type()?.is_dir() {
                folders.push(path);
            } else if path.ends_with(".md") && std::fs::read_to_string(entry.path())?.contains("```rust") {
                assert!(LISTED.contains(&path.as_str()), "{path} is not listed");
            }
        }
    }
    Ok(())
}
