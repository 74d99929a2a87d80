//! [`Format`]: what a file contains, and how its extension or its first bytes show that.

use crdt::sync::Kind;

/// The first bytes of every chunk of an automerge file.
pub(super) const AUTOMERGE_MAGIC: &[u8] = &[0x85, 0x6f, 0x4a, 0x83];
/// The first bytes of what `Doc::save` writes.
const DOC_MAGIC: &[u8] = b"CRDT";
/// Extensions that say only that a file is binary.
const BINARY_EXTENSIONS: [&str; 2] = ["bin", "update"];
/// Extensions that say only that it is a [dump](super::dump). They may follow another, as in `page.yjs.b64`.
const DUMP_EXTENSIONS: [&str; 3] = ["b64", "base64", "hex"];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Format {
    Yjs,
    Automerge,
    Doc,
    Typed,
    Json,
}

impl Format {
    const ALL: [Format; 5] = [Format::Yjs, Format::Automerge, Format::Doc, Format::Typed, Format::Json];

    /// The native format for a kind of document, as the HTTP API names it.
    pub(super) fn of_kind(kind: &str) -> Option<Format> {
        Format::ALL.into_iter().find(|format| format.kind().is_some_and(|(_, name)| name == kind))
    }

    /// The format that an extension stands for, in upper or lower case.
    pub(super) fn of_extension(extension: &str) -> Option<Format> {
        let has_it = |format: &Format| format.extensions().iter().any(|e| e.eq_ignore_ascii_case(extension));
        Format::ALL.into_iter().find(has_it)
    }

    /// The format of a binary file. Yjs updates have no signature, so they are the default.
    pub(super) fn of_content(bytes: &[u8]) -> Format {
        match bytes {
            _ if bytes.starts_with(AUTOMERGE_MAGIC) => Format::Automerge,
            _ if bytes.starts_with(DOC_MAGIC) => Format::Doc,
            _ => Format::Yjs,
        }
    }

    /// The kind of document that a native format holds, and its name in the HTTP API.
    pub(super) fn kind(self) -> Option<(Kind, &'static str)> {
        match self {
            Format::Yjs => Some((Kind::YJS, "yjs")),
            Format::Automerge => Some((Kind::AUTOMERGE, "automerge")),
            Format::Doc => Some((Kind::DOC, "doc")),
            Format::Typed => Some((Kind::TYPED, "typed")),
            Format::Json => None,
        }
    }

    /// The extension that `export` writes.
    pub(super) fn extension(self) -> &'static str {
        self.extensions()[0]
    }

    fn extensions(self) -> &'static [&'static str] {
        match self {
            Format::Yjs => &["yjs", "ydoc", "yupdate"],
            Format::Automerge => &["automerge", "amrg"],
            Format::Doc => &["crdt"],
            Format::Typed => &["typed"],
            Format::Json => &["json"],
        }
    }
}

/// Whether `import` reads the files with this extension.
pub(super) fn is_known_extension(extension: &str) -> bool {
    Format::of_extension(extension).is_some()
        || BINARY_EXTENSIONS.iter().any(|known| known.eq_ignore_ascii_case(extension))
        || is_dump_extension(extension)
}

pub(super) fn is_dump_extension(extension: &str) -> bool {
    DUMP_EXTENSIONS.iter().any(|known| known.eq_ignore_ascii_case(extension))
}
