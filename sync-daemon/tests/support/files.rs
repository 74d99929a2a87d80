//! Damage to the files of a store, as a faulty disk would cause.

use std::io::{Seek, SeekFrom, Write};
use std::path::Path;

pub(crate) fn overwrite(file: &Path, at: usize, bytes: &[u8]) {
    let mut file = std::fs::File::options().write(true).open(file).unwrap();
    file.seek(SeekFrom::Start(at as u64)).unwrap();
    file.write_all(bytes).unwrap();
}

/// Replaces every occurrence of some text in a file, in place.
pub(crate) fn damage(file: &Path, old: &str, new: &str) {
    let bytes = std::fs::read(file).unwrap();
    let found: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(old.as_bytes())).collect();
    assert!(!found.is_empty(), "{} does not contain {old}", file.display());
    for at in found {
        overwrite(file, at, new.as_bytes());
    }
}
