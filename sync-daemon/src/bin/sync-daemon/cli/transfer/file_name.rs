//! Maps the name of a document to a relative path, and back.
//!
//! A path consists of ASCII letters, digits and `-_.%^`, and differs from that of every other name in more than
//! case. So it means the same on all file systems, and cannot leave its folder. Slashes separate folders, other
//! characters are percent-encoded, and a part with capitals ends in a [mark](capitals_mark). A name that cannot be
//! written in this way gets a hashed path, and is saved in a file beside it.

use std::fmt::Write;

use data_encoding::HEXLOWER;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use ring::digest::{SHA256, digest};

use super::automerge_id;
use super::format::{Format, is_known_extension};

/// What the names of Yjs documents start with.
pub(super) const YJS_PREFIX: &str = "yjs/";
/// The extension of the file that holds the name for a hashed path.
pub(super) const NAME_EXTENSION: &str = "name";

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
/// Starts a hashed path, and the mark for capitals. In a name it is escaped.
const MARK: char = '^';
const HASH_BYTES: usize = 16;
/// File systems allow 255 bytes for a part, including its extension.
const MAX_PART_BYTES: usize = 240;
/// macOS allows 1,024 bytes for a path, including the folder that the user names.
const MAX_PATH_BYTES: usize = 700;
/// Reading a path back keeps a directory open for each part.
const MAX_PARTS: usize = 32;

/// What a path says about the name of its document.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Name {
    Known(String),
    /// An automerge file with this name, which is not a document id.
    WithoutId(String),
}

impl Name {
    /// The name for a path, given with slashes and without its extension.
    pub(super) fn of_path(path: &str, format: Format) -> Name {
        let name = path.split('/').map(decode).collect::<Vec<_>>().join("/");
        match format {
            Format::Yjs if !path.starts_with(YJS_PREFIX) => Name::Known(format!("{YJS_PREFIX}{name}")),
            Format::Automerge => {
                let id = name.rsplit('/').next().and_then(automerge_id::parse);
                id.map_or(Name::WithoutId(name), Name::Known)
            }
            _ => Name::Known(name),
        }
    }

    /// Applies `--prefix`. A Yjs room stays under `yjs/`, and an Automerge URL stays as it is.
    pub(super) fn with_prefix(self, prefix: &str, format: Format) -> Name {
        match self {
            Name::WithoutId(name) => Name::WithoutId(format!("{prefix}{name}")),
            Name::Known(name) => Name::Known(match (format, name.strip_prefix(YJS_PREFIX)) {
                (Format::Yjs, Some(room)) => {
                    format!("{YJS_PREFIX}{}{room}", prefix.trim_prefix(YJS_PREFIX))
                }
                (Format::Automerge, _) if name.starts_with(automerge_id::SCHEME) => name,
                _ => format!("{prefix}{name}"),
            }),
        }
    }
}

/// The path for a document, with slashes and without an extension.
pub(super) fn path_of(name: &str, format: Format) -> String {
    let id = name.strip_prefix(automerge_id::SCHEME).filter(|_| format == Format::Automerge);
    let path = id.unwrap_or(name).split('/').map(encode).collect::<Vec<_>>().join("/");
    let fits = path.len() <= MAX_PATH_BYTES
        && path.split('/').count() <= MAX_PARTS
        && path.split('/').all(|part| (1..=MAX_PART_BYTES).contains(&part.len()));
    if fits && Name::of_path(&path, format) == Name::Known(name.to_owned()) { path } else { hashed(name) }
}

/// Whether the name for this path is in a file beside it.
pub(super) fn is_hashed(path: &str) -> bool {
    let hash = path.rsplit('/').next().and_then(|last| last.strip_prefix(MARK));
    hash.is_some_and(|hash| hash.len() == 2 * HASH_BYTES && HEXLOWER.decode(hash.as_bytes()).is_ok())
}

fn hashed(name: &str) -> String {
    format!("{MARK}{}", HEXLOWER.encode(&digest(&SHA256, name.as_bytes()).as_ref()[..HASH_BYTES]))
}

fn encode(part: &str) -> String {
    let mut encoded = utf8_percent_encode(part, ESCAPED).to_string();
    // Windows drops a final dot, and the folder for `a.json/b` must not be the file for `a`.
    if let Some((stem, end)) = encoded.rsplit_once('.')
        && (end.is_empty() || is_known_extension(end))
    {
        encoded = format!("{stem}%2E{end}");
    }
    if encoded.starts_with('.') || is_windows_device(&encoded) {
        encoded = format!("%{:02X}{}", encoded.as_bytes()[0], &encoded[1..]);
    }
    encoded + &capitals_mark(part)
}

/// Reverses [`encode`]. What it would not have written, as in `100%` or `x^2`, stays as it is.
fn decode(part: &str) -> String {
    let unescape = |text| percent_decode_str(text).decode_utf8().map_or(text.to_owned(), String::from);
    let marked = part.rfind(MARK).map(|at| (unescape(&part[..at]), &part[at..]));
    marked
        .filter(|(name, mark)| capitals_mark(name) == *mark)
        .map_or_else(|| unescape(part), |(name, _)| name)
}

/// `^` and a hexadecimal digit for every four letters, whose bits say which of them are capitals. It is empty if
/// none is. It keeps `Plan` and `plan` apart where a file system ignores case.
fn capitals_mark(part: &str) -> String {
    let letters: Vec<u8> = part.bytes().filter(u8::is_ascii_alphabetic).collect();
    let mut mark = MARK.to_string();
    for four in letters.chunks(4) {
        let bits = four.iter().rfold(0, |bits, letter| bits << 1 | u8::from(letter.is_ascii_uppercase()));
        let _ = write!(mark, "{bits:x}");
    }
    mark.trim_end_matches('0').trim_end_matches(MARK).to_owned()
}

/// Whether Windows opens a device for a file of this name, whatever extension it has.
fn is_windows_device(part: &str) -> bool {
    let stem = part.split('.').next().unwrap_or_default().to_ascii_lowercase();
    match stem.as_bytes() {
        b"con" | b"prn" | b"aux" | b"nul" => true,
        [b'c', b'o', b'm', digit] | [b'l', b'p', b't', digit] => digit.is_ascii_digit(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn paths_are_readable() {
        for (name, path) in [
            ("notes/2024-01_a.b", "notes/2024-01_a.b"),
            ("Notes/README", "Notes^1/README^f3"),
            ("../a b/ü", "%2E%2E/a%20b/%C3%BC"),
            ("c:\\x", "c%3A%5Cx"),
            ("nul.txt/a.json/b.", "%6Eul.txt/a%2Ejson/b%2E"),
        ] {
            assert_eq!(path_of(name, Format::Doc), path);
        }
    }

    #[test]
    fn names_that_people_give_their_files_stay() {
        for name in ["100%", "x^2", "Grüße/My notes", "50%ff", "A^"] {
            assert_eq!(Name::of_path(name, Format::Json), Name::Known(name.to_owned()));
        }
    }

    #[test]
    fn no_two_names_share_a_file_or_a_folder() {
        let pieces = ["", "a", "A", "/", ".", "^1", "%41", ".json", "con", "é", "e\u{301}"];
        let pairs = pieces.map(|a| pieces.map(|b| format!("{a}{b}"))).concat();
        let names: BTreeSet<String> =
            pairs.iter().flat_map(|a| pairs.iter().map(move |b| format!("{a}{b}"))).collect();
        let (mut files, mut folders) = (BTreeSet::new(), BTreeSet::new());
        for name in &names {
            let path = path_of(name, Format::Json);
            let has_empty_part = name.split('/').any(str::is_empty);
            assert_eq!(is_hashed(&path), has_empty_part, "{name:?} has the path {path:?}");
            assert!(path.is_ascii() && path.split('/').all(|p| !p.starts_with('.') && !p.ends_with('.')));
            let file = format!("{path}.json").to_lowercase();
            folders.extend(file.match_indices('/').map(|(at, _)| file[..at].to_owned()));
            files.insert(file);
        }
        assert_eq!(files.len(), names.len());
        assert!(files.is_disjoint(&folders));
    }
}
