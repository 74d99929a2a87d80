//! Reads text and durations as people save and type them, in the same way for the kit and the daemon.
//!
//! Apps do not use this crate, and any of it can change in any release.

use std::borrow::Cow;
use std::io;
use std::path::Path;
use std::time::Duration;

/// Decodes UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes. The mark is no part of the text.
///
/// ```
/// use crdt_input::decode;
///
/// for saved in [&b"Zo\xc3\xab"[..], b"\xef\xbb\xbfZo\xc3\xab", b"\xff\xfeZ\0o\0\xeb\0", b"\xfe\xff\0Z\0o\0\xeb"] {
///     assert_eq!(decode(saved)?, "Zoë");
/// }
/// assert!(decode(b"Zo\xeb").is_err()); // Latin-1
/// assert!(decode(b"\xff\xfeZ\0o").is_err()); // half a character
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// # Errors
/// If the bytes are in neither encoding.
pub fn decode(bytes: &[u8]) -> io::Result<Cow<'_, str>> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if is_malformed { Err(not_text()) } else { Ok(text) }
}

/// Like [`decode`], for formats whose comments may be in any encoding. Malformed bytes become U+FFFD.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    encoding_rs::UTF_8.decode(bytes).0
}

/// Reads a file, and [decodes](decode) it.
///
/// # Errors
/// If the file cannot be read, or is not text.
pub fn read_file(path: impl AsRef<Path>) -> io::Result<String> {
    read(std::fs::File::open(path)?)
}

/// Reads a stream, such as standard input, to its end, and [decodes](decode) it.
///
/// ```
/// // Without its mark, UTF-16 is valid UTF-8, and would be read as another text.
/// assert!(crdt_input::read(&b"k\0e\0y\0"[..]).is_err());
/// ```
///
/// # Errors
/// If the stream cannot be read, or is not text.
pub fn read(mut stream: impl io::Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes)?;
    let text = decode(&bytes)?;
    if text.contains('\0') { Err(not_text()) } else { Ok(text.into_owned()) }
}

fn not_text() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "it is not UTF-8 or UTF-16 text")
}

/// Removes white space and byte order marks around a line or a value. Marks get there when files are concatenated, or
/// when a shell puts a file into a variable.
///
/// ```
/// assert_eq!(crdt_input::trim("\u{feff} a key\r\n"), "a key");
/// ```
pub fn trim(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}')
}

/// Parses a duration with units. Only zero needs none.
///
/// ```
/// use crdt_input::duration;
/// use std::time::Duration;
///
/// assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
/// assert_eq!(duration("0.25s"), Ok(Duration::from_millis(250)));
/// assert_eq!(duration("1.5h"), Ok(Duration::from_mins(90)));
/// assert_eq!(duration("1h 30m"), Ok(Duration::from_mins(90)));
/// assert_eq!(duration(" 30d"), Ok(Duration::from_hours(30 * 24)));
/// assert_eq!(duration("0"), Ok(Duration::ZERO));
/// for wrong in ["", "30", "-1s", "soon", "99999999999999999999d"] {
///     assert!(duration(wrong).is_err());
/// }
/// ```
///
/// # Errors
/// A sentence that shows the expected form.
pub fn duration(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text.trim()).map_err(|_| {
        format!(
            "{text:?} is not a duration: expected a number and a unit, such as 500ms, 30s, 10m, 2h or 30d"
        )
    })
}

/// Like [`duration`], for timeouts, where a number without a unit means seconds.
///
/// ```
/// use crdt_input::seconds_or_duration;
///
/// assert_eq!(seconds_or_duration("1.5"), seconds_or_duration("1500ms"));
/// assert_eq!(seconds_or_duration("inf"), Ok(std::time::Duration::MAX));
/// assert!(seconds_or_duration("-1").is_err());
/// ```
///
/// # Errors
/// As for [`duration`].
pub fn seconds_or_duration(text: &str) -> Result<Duration, String> {
    match text.trim().parse::<f64>() {
        Ok(seconds) if seconds >= 0.0 => Ok(Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)),
        _ => duration(text),
    }
}
