//! The `access-token` and `public-key` commands, and creating, reading and reloading the key file.

use std::convert::Infallible;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use sync_daemon::{BadKeys, Grant, Keys, Rights, SeparateRights, wall_clock_ms};
use sync_daemon_store::platform::private;

use crate::output::{errln, outln};

/// How often to check whether the key file has changed.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
#[command(after_help = r#"Examples:
  # Full access for 30 days
  sync-daemon access-token --keys keys --write "*" --for 30d

  # A token for other daemons to connect with
  sync-daemon access-token --keys keys --daemon

  # An operator's token for one day, and a token for Prometheus
  sync-daemon access-token --keys keys --admin --sub ada --for 1d
  sync-daemon access-token --keys keys --metrics

  # Read everything under news/ and write one document, for 12 hours
  sync-daemon access-token --keys keys --read "news/*" --write notes/a --for 12h

Tokens are JSON Web Tokens. Your backend can issue them with any JWT library, using a line of
the key file as the secret for HS256. Daemons that have only the public key need EdDSA instead.
  jwt.sign({ sub: 'ada', write: ['notes/ada/*'] }, key, { expiresIn: '12h' })"#)]
pub(crate) struct TokenArgs {
    /// Key file to sign with. Created with a new Ed25519 key if it does not exist
    #[arg(long, value_name = "FILE", env = "SYNC_KEYS")]
    keys: PathBuf,
    /// Grant read access to a document. A trailing * matches all names with that prefix. Can be repeated
    #[arg(long, value_name = "PATTERN")]
    read: Vec<String>,
    /// Grant read and write access, with the same patterns as --read. Can be repeated
    #[arg(long, value_name = "PATTERN")]
    write: Vec<String>,
    /// Grant reading by exact name only, without listing. Can be repeated
    #[arg(long, value_name = "PATTERN")]
    open: Vec<String>,
    /// Grant reading and editing by exact name only, without listing or deleting. Can be repeated
    #[arg(long, value_name = "PATTERN")]
    edit: Vec<String>,
    /// Grant listing of documents that the holder may read. Can be repeated
    #[arg(long, value_name = "PATTERN")]
    list: Vec<String>,
    /// Grant deleting of documents that the holder may edit. Can be repeated
    #[arg(long, value_name = "PATTERN")]
    delete: Vec<String>,
    /// Allow the holder to send and receive stateless messages as the backend of the Yjs rooms that it may write.
    /// --admin and --daemon include this
    #[arg(long)]
    messages: bool,
    /// Allow the holder to connect as a daemon. Without --read or --write, this grants access to all
    /// documents
    #[arg(long)]
    daemon: bool,
    /// Allow the holder to operate the daemon: read its status and metrics, take backups, change peers and
    /// revoke tokens
    #[arg(long)]
    admin: bool,
    /// Allow the holder to read /metrics
    #[arg(long)]
    metrics: bool,
    /// Lifetime of the token, such as 12h or 30d [default: never expires]
    #[arg(long = "for", value_name = "DURATION", value_parser = crdt_input::duration)]
    lifetime: Option<Duration>,
    /// The user that the token belongs to (the `sub` claim)
    #[arg(long = "sub", value_name = "NAME")]
    sub: Option<String>,
    /// Restrict the token to daemons that run with this --audience (the `aud` claim)
    #[arg(long, value_name = "NAME", env = "SYNC_AUDIENCE", value_delimiter = ',')]
    audience: Vec<String>,
}

pub(crate) fn token(args: TokenArgs) -> anyhow::Result<u8> {
    private::tighten_stdout();
    let mut grant = Grant { sub: args.sub, read: args.read, write: args.write, ..Grant::default() };
    grant.daemon = args.daemon;
    let mut separate = SeparateRights::default();
    separate.open = args.open;
    separate.edit = args.edit;
    separate.list = args.list;
    separate.delete = args.delete;
    if [&grant.read, &grant.write, &separate.open, &separate.edit].iter().all(|docs| docs.is_empty()) {
        if args.daemon {
            grant.write = vec!["*".to_owned()];
        } else if !args.admin && !args.metrics {
            bail!(
                "the token would grant no access: pass --read, --write, --open, --edit, --daemon, --admin or --metrics"
            );
        }
    }
    if args.messages && grant.write.is_empty() && separate.edit.is_empty() {
        bail!("--messages applies to the rooms that the token may write: name them with --write or --edit");
    }
    let mut rights = Rights::default();
    (rights.admin, rights.metrics, rights.messages) = (args.admin, args.metrics, args.messages);
    grant.exp = args.lifetime.map(|lifetime| wall_clock_ms() / 1_000 + lifetime.as_secs());
    let keys = read_or_create(&args.keys)?.with_audiences(&own_audiences(&args.audience));
    outln!("{}", keys.sign_with_separate(&grant, rights, &separate)?)?;
    Ok(super::SUCCESS)
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  # Keep `keys` on your own machine, and start each site with --keys keys.pub
  sync-daemon public-key --keys keys > keys.pub")]
pub(crate) struct PublicKeyArgs {
    /// Key file that `access-token` signs with. Created with a new Ed25519 key if it does not exist
    #[arg(long, value_name = "FILE", env = "SYNC_KEYS")]
    keys: PathBuf,
}

pub(crate) fn public_key(args: &PublicKeyArgs) -> anyhow::Result<u8> {
    let Some(lines) = read_or_create(&args.keys)?.public_half() else {
        bail!(
            "{} has a shared secret, which has no public half; name a new file to create an Ed25519 key, and sign the tokens with that",
            args.keys.display()
        );
    };
    outln!("# Public keys, which verify access tokens and cannot sign any")?;
    lines.lines().try_for_each(|line| outln!("{line}"))?;
    Ok(super::SUCCESS)
}

fn read_or_create(path: &Path) -> anyhow::Result<Keys> {
    if !path.exists() {
        create_key_file(path).with_context(|| format!("cannot create the key file {}", path.display()))?;
        errln!(
            "created the key file {}, which can sign any token; start your daemons with --keys {0}, or with the output of `sync-daemon public-key --keys {0}`",
            path.display()
        );
    }
    read(path)
}

/// The audiences that flags name. An empty one is ignored, because templates expand unset variables to that.
pub(super) fn audiences(given: &[String]) -> Vec<String> {
    given.iter().map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect()
}

/// The audiences for tokens that are signed with --keys: all but those of the form `ISSUER|NAME`.
pub(super) fn own_audiences(given: &[String]) -> Vec<String> {
    let mut names = audiences(given);
    names.retain(|name| name.split_once('|').is_none_or(|(start, _)| !start.contains("://")));
    names
}

/// Reads a key file.
pub(super) fn read(path: &Path) -> anyhow::Result<Keys> {
    let text = crdt_input::read_file(path)
        .with_context(|| format!("cannot read the key file {}", path.display()))?;
    text.parse().with_context(|| format!("invalid key file {}", path.display()))
}

/// Re-reads a key file whenever it changes.
pub(super) async fn reload_on_change(path: PathBuf, keys: Keys) -> Infallible {
    let changed = || Some(std::fs::metadata(&path).and_then(|metadata| metadata.modified()).ok());
    // Whether the file exists and has keys in it.
    let has_keys = || match crdt_input::read_file(&path) {
        Ok(text) => !matches!(text.parse::<Keys>(), Err(BadKeys::None)),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    };
    // The file may have changed since it was first read.
    let (mut last, mut had_keys) = (None, true);
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let now = changed();
        if now != last {
            match read(&path) {
                Ok(new) => {
                    keys.replace(&new);
                    if last.is_some() {
                        tracing::info!("reloaded the key file");
                    }
                    (last, had_keys) = (now, true);
                }
                // The file may be empty for a moment while it is rewritten, so revoke only on the second
                // poll.
                Err(_) if !had_keys && !has_keys() => {
                    keys.revoke_all();
                    last = now;
                    tracing::warn!(
                        "the key file is missing or has no keys; rejecting all connections until a key is added"
                    );
                }
                Err(error) => {
                    had_keys = has_keys();
                    tracing::warn!(
                        error = format!("{error:#}"),
                        "cannot reload the key file; keeping the previous keys"
                    );
                }
            }
        }
    }
}

/// Creates a file with a new key.
fn create_key_file(path: &Path) -> io::Result<()> {
    writeln!(private::options().write(true).create_new(true).open(path)?, "{}", Keys::generate()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key that was removed while a daemon started stayed valid forever; and once all keys had been
    /// removed, any half-written file revoked them again.
    #[tokio::test(start_paused = true)]
    async fn keys_are_those_of_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let (path, mut at) = (dir.path().join("keys"), std::time::SystemTime::UNIX_EPOCH);
        let mut write = |text: &str| {
            std::fs::write(&path, text).unwrap();
            at += POLL_INTERVAL;
            std::fs::File::options().append(true).open(&path).unwrap().set_modified(at).unwrap();
        };
        let [old, new] = [(); 2].map(|()| Keys::generate().unwrap());
        let of_new = new.parse::<Keys>().unwrap().public_half();
        let signs_with_new = |keys: &Keys| keys.public_half() == of_new;
        let keys: Keys = old.parse().unwrap();
        write(&new);
        tokio::spawn(reload_on_change(path.clone(), keys.clone()));
        tokio::time::sleep(POLL_INTERVAL * 3 / 2).await;
        assert!(signs_with_new(&keys));
        for _ in 0..2 {
            write("");
            tokio::time::sleep(POLL_INTERVAL).await;
            assert!(signs_with_new(&keys), "the file may be half written");
            tokio::time::sleep(POLL_INTERVAL).await;
            assert!(!signs_with_new(&keys), "all keys were removed");
            write(&new);
            tokio::time::sleep(POLL_INTERVAL).await;
            assert!(signs_with_new(&keys));
        }
    }
}
