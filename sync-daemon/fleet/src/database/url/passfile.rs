//! Reads libpq's password file, whose lines have the form `HOST:PORT:DATABASE:USER:PASSWORD`.

use std::io;
use std::path::Path;

use sync_daemon_store::throttle::warn_throttled;

/// The password of the first line that matches this host, port, database and user.
pub(super) fn find(file: &Path, login: [&str; 4]) -> Option<Vec<u8>> {
    match read(file) {
        Ok(text) => text.split(|byte| *byte == b'\n').find_map(|line| password(line, login)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => {
            warn_throttled!(file = %file.display(), %error, "cannot use the password file");
            None
        }
    }
}

fn read(file: &Path) -> io::Result<Vec<u8>> {
    #[cfg(unix)]
    if std::os::unix::fs::MetadataExt::mode(&file.metadata()?) & 0o077 != 0 {
        return Err(io::Error::other("other users have access to it; run `chmod 600` on it"));
    }
    std::fs::read(file)
}

/// A field that is `*` matches anything. A comment matches nothing, because no host starts with `#`.
fn password(line: &[u8], login: [&str; 4]) -> Option<Vec<u8>> {
    let mut rest = line.trim_suffix(b"\r");
    for wanted in login {
        let (text, after) = field(rest);
        if text != wanted.as_bytes() && !rest.starts_with(b"*:") {
            return None;
        }
        rest = after?;
    }
    Some(field(rest).0)
}

/// The first field without its escapes, and what follows the colon after it.
fn field(line: &[u8]) -> (Vec<u8>, Option<&[u8]>) {
    let (mut text, mut bytes) = (Vec::new(), line.iter());
    while let Some(byte) = bytes.next() {
        match byte {
            b':' => return (text, Some(bytes.as_slice())),
            b'\\' => text.push(*bytes.next().unwrap_or(byte)),
            _ => text.push(*byte),
        }
    }
    (text, None)
}
