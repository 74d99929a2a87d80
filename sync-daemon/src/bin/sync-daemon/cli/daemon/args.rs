//! The flags of `run` and their help text.
//!
//! A flag that is declared here, or in a flattened struct, also works in the configuration file, the
//! environment and `--print-config` (see `schema`). Mark a secret with `hide_env_values`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use crdt::sync::DocId;

use super::auth_args::AuthArgs;
use super::quota_args::QuotaArgs;
use super::version_args::VersionArgs;
use super::webhook_args::WebhookArgs;
use crate::cli::client::CredentialArgs;
use crate::cli::log::{self, LogFormat};
use crate::features::{BusUrl, StoreUrl};

const MAX_CLUSTER_SIZE: u16 = 1000;

const NETWORK: &str = "Network";
const STORAGE: &str = "Storage";
const REPLICATION: &str = "Replication";
const PAIRING: &str = "Paired devices";
const SECURITY: &str = "Authentication and TLS";
const YJS: &str = "Yjs";
const SHUTDOWN: &str = "Shutdown";

const AFTER_HELP: &str = r#"Examples:
  # Start a daemon on 127.0.0.1:7420
  sync-daemon run

  # Start a second daemon that syncs with the first
  sync-daemon run --name n2 --listen 127.0.0.1:7421 --data-dir n2 --peer ws://127.0.0.1:7420

  # Accept connections from other machines, with access tokens and TLS
  sync-daemon run --listen 0.0.0.0:7420 --host sync.example --keys keys \
    --tls-cert cert.pem --tls-key key.pem

Configuration file:
  Flags override environment variables, which override the file. Its keys are named like the flags,
  with plurals for lists such as `peers`, `origins` and `hosts`.

  name = "n2"
  listen = "127.0.0.1:7421"
  data-dir = "n2"
  peers = ["ws://127.0.0.1:7420"]
  origins = ["https://notes.example"]
  retention = ["notes/=30d"]

Automerge and Yjs clients connect to the same port:
  new WebSocketClientAdapter("ws://127.0.0.1:7420/automerge-repo")
  new WebsocketProvider("ws://127.0.0.1:7420/yjs", "notes", new Y.Doc())
  new HocuspocusProvider({ url: "ws://127.0.0.1:7420/hocuspocus", name: "notes" })

Logs go to standard error. SIGHUP or `sync-daemon reload` reloads the configuration.
Ctrl-C or SIGTERM shuts the daemon down gracefully; a second signal exits immediately."#;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Settings {
    /// Display name of this daemon [default: the host name if known, else "daemon"]
    #[arg(long, env = "SYNC_NAME")]
    pub(super) name: Option<String>,
    /// Read settings from a TOML file
    #[arg(long, value_name = "FILE", env = "SYNC_CONFIG")]
    pub(super) config: Option<PathBuf>,
    /// Log level: off, error, warn, info, debug or trace, or a filter such as warn,sync_daemon_engine=debug
    #[arg(long, value_name = "LEVEL", env = "SYNC_LOG", default_value = "info", value_parser = log::filter)]
    pub(super) log_level: String,
    /// Log format
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t = LogFormat::Text)]
    pub(super) log_format: LogFormat,

    /// IP address and port for WebSocket and HTTP connections. :PORT stands for 0.0.0.0:PORT. The address can
    /// be localhost, and port 0 picks a free port
    #[arg(long, value_name = "ADDRESS", env = "SYNC_LISTEN", value_parser = listen_address, help_heading = NETWORK)]
    #[arg(default_value = "127.0.0.1:7420")]
    pub(super) listen: SocketAddr,
    /// Address at which others reach this daemon behind a proxy, such as wss://example.com/sync-daemon
    /// [default: derived from --listen and --host]
    #[arg(long, value_name = "URL", help_heading = NETWORK)]
    pub(super) public_url: Option<String>,
    /// Accept HTTP API requests for this host name. IP addresses and localhost are always accepted. Can be
    /// repeated
    #[arg(long = "host", value_name = "NAME", env = "SYNC_HOSTS", value_delimiter = ',', help_heading = NETWORK)]
    pub(super) hosts: Vec<String>,
    /// Allow browsers to connect from this origin, such as https://notes.example. Can be repeated [default:
    /// none]
    #[arg(long = "origin", value_name = "ORIGIN", env = "SYNC_ORIGINS", value_delimiter = ',')]
    #[arg(help_heading = NETWORK)]
    pub(super) origins: Vec<String>,
    /// Maximum number of connections per IP address. Local connections, such as those of a reverse proxy, are
    /// exempt
    #[arg(long, value_name = "N", env = "SYNC_MAX_PER_ADDRESS", help_heading = NETWORK)]
    #[arg(default_value_t = 1000)]
    pub(super) max_per_address: usize,
    /// How long an HTTP connection stays open between requests, from 1s to 1d. Keep it above the time for which
    /// your load balancer keeps idle connections [default: 75s]
    #[arg(long, value_name = "DURATION", value_parser = crdt_input::duration, help_heading = NETWORK)]
    pub(super) idle_timeout: Option<Duration>,

    /// Directory to store documents in [default: sync-daemon in $XDG_DATA_HOME, else in $HOME/.local/share,
    /// else in %APPDATA% on Windows]
    #[arg(long, value_name = "DIR", env = "SYNC_DATA_DIR", help_heading = STORAGE)]
    pub(super) data_dir: Option<PathBuf>,
    /// Keep documents in this PostgreSQL database instead of a directory, such as
    /// postgres://user:password@host/database. Prefer the environment variable if the URL has a password.
    /// It excludes --data-dir and --in-memory, but overrides `SYNC_DATA_DIR`
    #[arg(long, value_name = "URL", env = "SYNC_STORE", hide_env_values = true, help_heading = STORAGE)]
    pub(super) store: Option<StoreUrl>,
    /// Let all daemons of one --store serve at the same time, and send changes between them over this Redis or Valkey
    /// server or cluster, such as redis://host:6379 [default: one daemon is active, and the others are standbys]
    #[arg(long, value_name = "URL", env = "SYNC_BUS", hide_env_values = true, help_heading = STORAGE)]
    pub(super) bus: Option<BusUrl>,
    /// Size of the document cache, in MiB. Documents that do not fit are loaded from disk on demand. The
    /// database uses up to 25% more for its own cache
    #[arg(long, value_name = "MIB", env = "SYNC_CACHE_MB", help_heading = STORAGE)]
    #[arg(default_value_t = 256)]
    pub(super) cache_mb: usize,
    /// Store nothing on disk, for testing. Overrides --data-dir. Documents are lost on exit, and `put`
    /// applies a write but fails because it is not durable
    #[arg(long, help_heading = STORAGE)]
    pub(super) in_memory: bool,
    /// Drop the history and deleted content of documents with this prefix after a period, such as notes/=30d.
    /// The longest matching prefix wins; * matches all documents, and `forever` exempts a prefix. Clients that
    /// were away for longer keep their edits. Can be repeated [default: keep everything but deleted Yjs content]
    #[arg(long, value_name = "PREFIX=PERIOD", env = "SYNC_RETENTION", value_delimiter = ',')]
    #[arg(value_parser = retention, help_heading = STORAGE)]
    pub(super) retention: Vec<(String, Duration)>,
    /// Delete each folder under a prefix that nobody has written to for a period, on ALL daemons and apps, such as
    /// readings/=90d or receipts/*/*/=90d. A * stands for the name of one folder. Can be repeated [default: keep all documents]
    #[arg(long, value_name = "PREFIX=PERIOD", env = "SYNC_EXPIRE", value_delimiter = ',')]
    #[arg(value_parser = expiry, help_heading = STORAGE)]
    pub(super) expire: Vec<(String, Duration)>,

    /// Sync with the daemon at ws://host:port or wss://host, or with each one if the name has several addresses. This
    /// daemon's own address is ignored. Can be repeated
    #[arg(long = "peer", value_name = "URL", env = "SYNC_PEERS", value_delimiter = ',')]
    #[arg(help_heading = REPLICATION)]
    pub(super) peers: Vec<String>,
    /// Learn the addresses of other daemons from the peers, keep a few links among them, and replace those that fail.
    /// The peers need this flag too
    #[arg(long, help_heading = REPLICATION)]
    pub(super) mesh: bool,
    /// Name of the cluster. Daemons with different names refuse each other [default: the stored name, or else that of
    /// the first peer that has one]
    #[arg(long, value_name = "NAME", env = "SYNC_CLUSTER", help_heading = REPLICATION)]
    #[arg(value_parser = sync_daemon::internal::cluster_name)]
    pub(super) cluster: Option<String>,
    /// Bytes per second on each link to another daemon, in each direction, such as 500kB. Small edits go first
    /// [default: no limit]
    #[arg(long, value_name = "RATE", env = "SYNC_BANDWIDTH_LIMIT", help_heading = REPLICATION)]
    #[arg(value_parser = sync_daemon::internal::size::parse_rate)]
    pub(super) bandwidth_limit: Option<u64>,
    /// Send documents whose names start with this prefix, such as alarms/, before the rest of a backlog. Can be repeated
    #[arg(long, value_name = "PREFIX", env = "SYNC_SEND_FIRST", value_delimiter = ',', value_parser = crate::input::prefix)]
    #[arg(help_heading = REPLICATION)]
    pub(super) send_first: Vec<String>,
    /// Do not compress links. Otherwise a link to a daemon or a Rust app is compressed unless its line is fast
    #[arg(long, help_heading = REPLICATION)]
    pub(super) no_compression: bool,
    /// The time between pings on an idle link to another daemon, from 5s to 1h. A longer one saves bytes on a metered
    /// line. A dead line is noticed 30s later than this [default: 15s]
    #[arg(long, value_name = "DURATION", value_parser = crdt_input::duration, help_heading = REPLICATION)]
    pub(super) keepalive: Option<Duration>,
    /// Replicate only documents whose names start with this prefix, such as notes/ or notes/*. Other documents are
    /// neither accepted nor relayed; any already on disk are kept until `compact --free`, but not served. Can be repeated [default:
    /// all documents]
    #[arg(long, value_name = "PREFIX", env = "SYNC_ONLY", value_delimiter = ',', value_parser = prefix_or_all)]
    #[arg(help_heading = REPLICATION)]
    pub(super) only: Vec<String>,
    /// Refuse the writes of clients. The daemon still replicates with other daemons, and serves reads, presence and
    /// the change feed
    #[arg(long, help_heading = REPLICATION)]
    pub(super) read_only: bool,
    /// Total number of daemons, from 1 to 1000. Required for `--disks majority` and `--disks all`, which
    /// count even the daemons that do not replicate the document
    #[arg(long, value_name = "N", env = "SYNC_CLUSTER_SIZE", help_heading = REPLICATION)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_CLUSTER_SIZE)))]
    pub(super) cluster_size: Option<u16>,
    /// Which linked daemon decides leases, conditional writes and linearizable reads: `self` on that daemon,
    /// and its URL on the others and on edges [default: this daemon if it is alone or has --store, else none]
    #[arg(long, value_name = "URL", env = "SYNC_DECIDER", help_heading = REPLICATION)]
    pub(super) decider: Option<String>,
    /// Maximum clock skew, in seconds. An edit stamped further in the future is delayed until the local clock
    /// catches up, and its sender is told [default: no limit]
    #[arg(long, value_name = "SECONDS", env = "SYNC_MAX_DRIFT_S", help_heading = REPLICATION)]
    pub(super) max_drift_s: Option<u64>,
    /// Secret shared by your daemons that lets them find differing documents with less traffic. It
    /// grants no access. Prefer the environment variable or the configuration file
    #[arg(long, value_name = "SECRET", env = "SYNC_SKETCH_SECRET", hide_env_values = true)]
    #[arg(help_heading = REPLICATION)]
    pub(super) sketch_secret: Option<String>,
    #[command(flatten, next_help_heading = REPLICATION)]
    pub(super) credentials: CredentialArgs,
    /// File that contains the access token for --peer. It is read again on a reload
    #[arg(long, value_name = "FILE", help_heading = REPLICATION)]
    pub(super) access_token_file: Option<PathBuf>,

    /// Find paired devices on the local network by multicast DNS, and announce this one's id and port there
    #[arg(long, help_heading = PAIRING)]
    pub(super) discover: bool,
    /// IP address and port for paired devices. It opens with the first `pair` or `join`, or with --discover
    /// [default: all interfaces, port 7430 if it is free]
    #[arg(long, value_name = "ADDRESS", env = "SYNC_PAIR_LISTEN", value_parser = listen_address, help_heading = PAIRING)]
    pub(super) pair_listen: Option<SocketAddr>,
    /// Tell devices that they can also reach this one here, such as at a forwarded port. Can be repeated
    #[arg(
        long = "pair-address",
        value_name = "HOST:PORT",
        env = "SYNC_PAIR_ADDRESSES",
        value_delimiter = ','
    )]
    #[arg(value_parser = sync_daemon::internal::check_device_address, help_heading = PAIRING)]
    pub(super) pair_addresses: Vec<String>,

    /// Require access tokens signed with a key in this file (see `access-token` and `public-key`). It is reloaded when
    /// it changes; removing a key revokes its tokens [default: no authentication]
    #[arg(long, value_name = "FILE", env = "SYNC_KEYS", help_heading = SECURITY)]
    pub(super) keys: Option<PathBuf>,
    /// Name of this service in access tokens. A token with an `aud` claim is accepted only if the claim
    /// contains this name. Tokens of an identity provider must have the claim. ISSUER|NAME applies only to that
    /// --issuer. Can be repeated
    #[arg(long, value_name = "NAME", env = "SYNC_AUDIENCE", value_delimiter = ',', help_heading = SECURITY)]
    pub(super) audience: Vec<String>,
    #[command(flatten, next_help_heading = SECURITY)]
    pub(super) auth: AuthArgs,
    /// Require TLS, using the certificate chain in this PEM file. The file is reloaded when it changes
    #[arg(long, value_name = "FILE", env = "SYNC_TLS_CERT", requires = "tls_key", help_heading = SECURITY)]
    pub(super) tls_cert: Option<PathBuf>,
    /// PEM file with the private key for --tls-cert
    #[arg(long, value_name = "FILE", env = "SYNC_TLS_KEY", requires = "tls_cert", help_heading = SECURITY)]
    pub(super) tls_key: Option<PathBuf>,
    /// In documents with this prefix, or * for all, refuse edits under the id of another user even while that
    /// user is away. Edits that build on lost ones then wait for their author. Can be repeated
    #[arg(long, value_name = "PREFIX", env = "SYNC_STRICT_AUTHORS", value_delimiter = ',', help_heading = SECURITY)]
    pub(super) strict_authors: Vec<String>,
    /// In documents with this prefix, or * for all, let clients write and be present under any id, even that of
    /// a connected user. It overrides --strict-authors, for example after a restore. Can be repeated
    #[arg(long, value_name = "PREFIX", env = "SYNC_ALLOW_RELAY", value_delimiter = ',', help_heading = SECURITY)]
    pub(super) allow_relay: Vec<String>,
    /// Allow a non-loopback --listen address without TLS, such as behind a proxy that has it. The daemon's traffic is not
    /// encrypted. This does not waive authentication
    #[arg(long, help_heading = SECURITY)]
    pub(super) insecure: bool,

    #[command(flatten, next_help_heading = "Quotas")]
    pub(super) quotas: QuotaArgs,

    #[command(flatten, next_help_heading = "Webhooks")]
    pub(super) webhooks: WebhookArgs,

    #[command(flatten, next_help_heading = "Versions")]
    pub(super) versions: VersionArgs,

    /// Keep the deleted content of Yjs documents with this prefix, such as yjs/history/, and send it to clients. Needed by
    /// apps that show snapshots (gc: false). With --retention, only within the period. Can be repeated
    #[arg(long, value_name = "PREFIX", env = "SYNC_YJS_KEEP_DELETED", value_delimiter = ',')]
    #[arg(help_heading = YJS)]
    pub(super) yjs_keep_deleted: Vec<String>,

    /// How long to keep serving after SIGTERM while /readyz answers 503, so that load balancers can notice
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = crdt_input::duration, help_heading = SHUTDOWN)]
    pub(super) shutdown_delay: Duration,
    /// How long to wait after that for requests to finish, for peers to receive all edits, and for
    /// connections to close
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = crdt_input::duration, help_heading = SHUTDOWN)]
    pub(super) shutdown_timeout: Duration,
}

/// Parses an IP address with a port. `localhost` stands for 127.0.0.1, and no address for all interfaces,
/// which the daemon refuses unless it has both authentication and TLS, or flags that waive them.
fn listen_address(text: &str) -> Result<SocketAddr, String> {
    let text = text.trim().to_ascii_lowercase();
    let address = match text.split_once(':') {
        Some(("localhost", port)) => format!("127.0.0.1:{port}"),
        Some(("", port)) => format!("0.0.0.0:{port}"),
        _ => text,
    };
    address.parse().map_err(|_| "expected an IP address and a port, such as 127.0.0.1:7420".to_owned())
}

/// Parses a prefix and its retention period, such as `notes/=30d`.
fn retention(text: &str) -> Result<(String, Duration), String> {
    let (names, period) = text.rsplit_once('=').ok_or("expected PREFIX=PERIOD, such as notes/=30d")?;
    let names = prefix_or_all(names)?;
    let period = if period.trim() == "forever" { Duration::MAX } else { crdt_input::duration(period)? };
    Ok((names, period))
}

/// Parses a pattern of folders and their period, such as `readings/*/=90d`. Its last `*/` or `/` may be left out.
fn expiry(text: &str) -> Result<(String, Duration), String> {
    let (folders, period) = text.rsplit_once('=').ok_or("expected PREFIX=PERIOD, such as readings/*/=90d")?;
    let mut pattern = folders.trim().to_owned();
    if pattern.ends_with('*') {
        pattern.push('/');
    } else if pattern.ends_with('/') && !pattern.ends_with("*/") {
        pattern.push_str("*/");
    }
    sync_daemon::internal::check_pattern(&pattern)?;
    Ok((pattern, crdt_input::duration(period)?))
}

/// Formats a prefix and its period as [`retention`] parses them.
pub(super) fn format_retention((prefix, period): (&String, &Duration)) -> String {
    let prefix = if prefix.is_empty() { "*" } else { prefix };
    if *period == Duration::MAX {
        return format!("{prefix}=forever");
    }
    let (millis, units) =
        (period.as_millis(), [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000)]);
    let (unit, size) = units.into_iter().find(|(_, size)| millis % size == 0).unwrap_or(("ms", 1));
    format!("{prefix}={}{unit}", millis / size)
}

/// Parses the prefix of a rule. `*` alone stands for all documents.
pub(super) fn prefix_or_all(text: &str) -> Result<String, String> {
    match text.trim() {
        "*" => Ok(String::new()),
        names => prefix(names.trim_end_matches('*')),
    }
}

/// Parses a prefix of document names, which must itself be a valid name.
pub(super) fn prefix(text: &str) -> Result<String, String> {
    match text.parse::<DocId>() {
        Ok(name) => Ok(name.to_string()),
        Err(_) => Err("expected the beginning of a document's name, such as notes/".to_owned()),
    }
}
