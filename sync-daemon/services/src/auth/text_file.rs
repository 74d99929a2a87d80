//! Reads the text files that operators save: key files, key sets and configuration.

use std::io;
use std::path::Path;

/// Reads a file in UTF-8, or in UTF-16 with a byte order mark, which Windows PowerShell writes.
///
/// # Errors
/// If the file cannot be read, or is not text.
pub fn read_text(path: &Path) -> io::Result<String> {
    let bytes = std::fs::read(path)?;
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| match bytes.as_chunks() {
        (pairs, []) => char::decode_utf16(pairs.iter().copied().map(unit)).map(Result::ok).collect(),
        _ => None,
    };
    let text: Option<String> = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok(),
    };
    let not_text = || io::Error::new(io::ErrorKind::InvalidData, "the file is not UTF-8 or UTF-16 text");
    text.filter(|text| !text.contains('\0')).ok_or_else(not_text)
}
