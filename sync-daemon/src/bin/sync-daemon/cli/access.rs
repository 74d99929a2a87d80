//! `access-token`: creates keys, and tokens signed with them.

use std::convert::Infallible;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use sync_daemon::{BadKeys, Grant, Keys, wall_clock_ms};

use crate::output::{errln, outln};

/// How often to check whether the key file has changed.
const LOOK_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    sync-daemon access-token --keys keys --write '*' --for 30d          # for you\n  \
    sync-daemon access-token --keys keys --daemon                       # for the other daemons\n  \
    sync-daemon access-token --keys keys --read 'news/*' --write notes/a --write 'draft/*' --for 12h\n\n\
    A token is a JSON Web Token (HS256). An app's backend can sign its own with any JWT library and the same key, which is the line in that file:\n  \
    jwt.sign({ sub: 'ada', write: ['notes/ada/*'] }, key, { expiresIn: '12h' })")]
pub(crate) struct TokenArgs {
    /// File with the key to sign with, which daemons use too (`run --keys`); created if missing
    #[arg(long, value_name = "FILE", env = "SYNC_KEYS")]
    keys: PathBuf,
    /// Allow reading this document, or with * at the end all documents whose names start like this; repeatable
    #[arg(long, value_name = "NAME")]
    read: Vec<String>,
    /// Allow reading and writing, in the same way; repeatable
    #[arg(long, value_name = "NAME")]
    write: Vec<String>,
    /// Allow another daemon to connect; without --read and --write it may carry all documents
    #[arg(long)]
    daemon: bool,
    /// How long the token is valid, such as 12h or 30d [default: forever]
    #[arg(long = "for", value_name = "TIME", value_parser = super::duration)]
    lasts: Option<Duration>,
    /// Name of the token's holder, for people to read
    #[arg(long = "sub", value_name = "NAME")]
    sub: Option<String>,
    /// Make the token valid only at daemons that run with this --audience
    #[arg(long, value_name = "NAME", env = "SYNC_AUDIENCE")]
    audience: Option<String>,
}

pub(crate) fn token(args: TokenArgs) -> anyhow::Result<u8> {
    let mut grant = Grant { sub: args.sub, read: args.read, write: args.write, ..Grant::default() };
    grant.daemon = args.daemon;
    if grant.read.is_empty() && grant.write.is_empty() {
        if !args.daemon {
            bail!("say what the token allows, such as --read 'news/*' or --write '*'");
        }
        grant.write = vec!["*".to_owned()];
    }
    grant.exp = args.lasts.map(|lasts| wall_clock_ms() / 1_000 + lasts.as_secs());
    if !args.keys.exists() {
        make(&args.keys).with_context(|| format!("cannot create the key file {}", args.keys.display()))?;
        errln!("created {} with a new key; run daemons with --keys {0}", args.keys.display());
    }
    outln!("{}", with_audience(read(&args.keys)?, args.audience.as_deref()).sign(&grant)?)?;
    Ok(super::DONE)
}

/// Gives keys an audience, unless it is missing or empty, as an unset variable in a template is.
pub(super) fn with_audience(keys: Keys, audience: Option<&str>) -> Keys {
    match audience.map(str::trim) {
        None | Some("") => keys,
        Some(audience) => keys.with_audience(audience),
    }
}

/// Reads a file in UTF-8, or in UTF-16 with a byte order mark, which Windows PowerShell writes.
fn read_text(path: &Path) -> io::Result<String> {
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
    let not_text = || io::Error::new(io::ErrorKind::InvalidData, "it is not text in UTF-8");
    text.filter(|text| !text.contains('\0')).ok_or_else(not_text)
}

/// Reads a key file.
pub(super) fn read(path: &Path) -> anyhow::Result<Keys> {
    let text = read_text(path).with_context(|| format!("cannot read the key file {}", path.display()))?;
    text.parse().with_context(|| format!("in the key file {}", path.display()))
}

/// Re-reads a key file whenever it changes.
pub(super) async fn follow(path: PathBuf, keys: Keys) -> Infallible {
    let changed = || Some(std::fs::metadata(&path).and_then(|about| about.modified()).ok());
    // Whether the file exists and has keys in it.
    let has_keys = || match read_text(&path) {
        Ok(text) => !matches!(text.parse::<Keys>(), Err(BadKeys::None)),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    };
    // The file may have changed since it was first read.
    let (mut last, mut had_keys) = (None, true);
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let now = changed();
        if now != last {
            match read(&path) {
                Ok(new) => {
                    keys.replace(&new);
                    if last.is_some() {
                        tracing::info!("the keys have changed");
                    }
                    (last, had_keys) = (now, true);
                }
                // The file may be half written, but not for long.
                Err(_) if !had_keys && !has_keys() => {
                    keys.revoke_all();
                    last = now;
                    tracing::warn!(
                        "all keys were removed: no connection is accepted until the file has a key again"
                    );
                }
                Err(error) => {
                    had_keys = has_keys();
                    tracing::warn!(
                        error = format!("{error:#}"),
                        "the changed keys cannot be used: the old ones stay in use"
                    );
                }
            }
        }
    }
}

/// Creates a file with a new key, readable only by its owner.
fn make(path: &Path) -> io::Result<()> {
    let mut options = std::fs::OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    writeln!(options.open(path)?, "{}", Keys::generate()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key that was removed while a daemon started stayed valid forever; and once all keys had been removed, any half-written file
    /// revoked them again.
    #[tokio::test(start_paused = true)]
    async fn keys_are_those_of_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let (path, mut at) = (dir.path().join("keys"), std::time::SystemTime::UNIX_EPOCH);
        let mut write = |text: &str| {
            std::fs::write(&path, text).unwrap();
            at += LOOK_EVERY;
            std::fs::File::options().append(true).open(&path).unwrap().set_modified(at).unwrap();
        };
        let [old, new] = [(); 2].map(|()| Keys::generate().unwrap());
        let sign = |keys: &Keys| keys.sign(&Grant::default()).unwrap();
        let of_new = sign(&new.parse().unwrap());
        let keys: Keys = old.parse().unwrap();
        write(&new);
        tokio::spawn(follow(path.clone(), keys.clone()));
        tokio::time::sleep(LOOK_EVERY * 3 / 2).await;
        assert_eq!(sign(&keys), of_new);
        for _ in 0..2 {
            write("");
            tokio::time::sleep(LOOK_EVERY).await;
            assert_eq!(sign(&keys), of_new, "the file may be half written");
            tokio::time::sleep(LOOK_EVERY).await;
            assert_ne!(sign(&keys), of_new, "all keys were removed");
            write(&new);
            tokio::time::sleep(LOOK_EVERY).await;
            assert_eq!(sign(&keys), of_new);
        }
    }
}
