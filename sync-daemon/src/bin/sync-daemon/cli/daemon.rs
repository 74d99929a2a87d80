//! `run`: starts a daemon from flags, environment and configuration file, and stops it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use crdt::sync::{DocId, Fleet, Interest};
use serde::Deserialize;
use sync_daemon::{Certificate, Keys, Peer, PeerConfig, PeerOptions};

use super::log::{Log, LogFormat};
use super::{CredentialArgs, DONE, FAILED, access, stopped};
use crate::output::{self, WriteError, outln};

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    sync-daemon run\n  \
    sync-daemon run --name n2 --listen 127.0.0.1:7421 --data-dir n2 --peer ws://127.0.0.1:7420\n  \
    sync-daemon run --only notes/ --only todo/      # carry only a part of a network's documents\n\n\
    A document reaches all daemons that carry it and are connected through daemons that carry it.\n\n\
    A configuration file uses the same names:\n  \
    name = \"n2\"\n  \
    listen = \"127.0.0.1:7421\"\n  \
    data-dir = \"n2\"\n  \
    peers = [\"ws://127.0.0.1:7420\"]\n  \
    origins = [\"https://notes.example\"]\n\n\
    Flags override the environment, which overrides the file.\n\n\
    Apps that use automerge-repo or Yjs connect to the same port:\n  \
    new WebSocketClientAdapter(\"ws://127.0.0.1:7420/automerge-repo\")\n  \
    new WebsocketProvider(\"ws://127.0.0.1:7420/yjs\", \"notes\", new Y.Doc())\n  \
    new HocuspocusProvider({ url: \"ws://127.0.0.1:7420/hocuspocus\", name: \"notes\" })")]
pub(crate) struct RunArgs {
    /// Name of this daemon, for people to read [default: the host name]
    #[arg(long, env = "SYNC_NAME")]
    name: Option<String>,
    /// Address to listen on [default: 127.0.0.1:7420]
    #[arg(long, value_name = "ADDRESS", env = "SYNC_LISTEN")]
    listen: Option<SocketAddr>,
    /// Where to store documents [default: sync-daemon in the user's data directory]
    #[arg(long, value_name = "DIR", env = "SYNC_DATA_DIR")]
    data_dir: Option<PathBuf>,
    /// Keep documents in memory only, even if a data directory is set. They are lost when the daemon ends, and no edit becomes
    /// durable: `put` writes, and then fails with a message that says so. For tests
    #[arg(long)]
    in_memory: bool,
    /// Memory for documents, in MiB; those that do not fit are read from disk when needed. The store's own cache takes up to a
    /// quarter more [default: 256]
    #[arg(long, value_name = "MIB", env = "SYNC_CACHE_MB")]
    cache_mb: Option<usize>,
    /// How many seconds the timestamps of others may be ahead of this machine's clock; edits further ahead are held back until
    /// then [default: 60]
    #[arg(long, value_name = "SECONDS", env = "SYNC_MAX_DRIFT_S")]
    max_drift_s: Option<u64>,
    /// Require an access token signed by a key in this file; `access-token` creates both. The file is re-read when it changes:
    /// removing a key revokes its tokens
    #[arg(long, value_name = "FILE", env = "SYNC_KEYS")]
    keys: Option<PathBuf>,
    /// The name of this service in the `aud` claim of access tokens. A token with that claim is accepted only if it names
    /// this audience
    #[arg(long, value_name = "NAME", env = "SYNC_AUDIENCE")]
    audience: Option<String>,
    /// Accept only TLS, with the certificate chain in this PEM file; re-read when it changes
    #[arg(long, value_name = "FILE", env = "SYNC_TLS_CERT", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// Private key of the certificate, in PEM
    #[arg(long, value_name = "FILE", env = "SYNC_TLS_KEY", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    #[command(flatten)]
    credentials: CredentialArgs,
    /// A daemon to stay connected to, as ws://host:port or wss://host; repeatable
    #[arg(long = "peer", value_name = "URL", env = "SYNC_PEERS", value_delimiter = ',')]
    peers: Vec<String>,
    /// Carry only documents whose names start with this, such as notes/ for notes/a; repeatable. Others are refused.
    /// Those already on this disk stay there, and are available again once the daemon runs without this limit
    #[arg(long, value_name = "PREFIX", env = "SYNC_ONLY", value_delimiter = ',', value_parser = prefix)]
    only: Vec<String>,
    /// A secret that your daemons share, so that comparing their documents takes an eighth of the bytes. It grants no access.
    /// Safer in the environment or the file, where other users cannot see it
    #[arg(long, value_name = "SECRET", env = "SYNC_FLEET_SECRET", hide_env_values = true)]
    fleet_secret: Option<String>,
    /// How many daemons the whole network has; `put --disks majority` and `all` refer to this number. For documents that fewer
    /// daemons carry, use `--disks` with a number
    #[arg(long, value_name = "N", env = "SYNC_CLUSTER_SIZE", value_parser = clap::value_parser!(u16).range(1..=1000))]
    cluster_size: Option<u16>,
    /// Maximum number of connections from one address; no limit for this machine, where a proxy may run [default: 1000]
    #[arg(long, value_name = "N", env = "SYNC_MAX_PER_ADDRESS")]
    max_per_address: Option<usize>,
    /// Allow web pages from this origin to connect, such as https://notes.example; repeatable
    #[arg(long = "origin", value_name = "ORIGIN", env = "SYNC_ORIGINS", value_delimiter = ',')]
    origins: Vec<String>,
    /// Accept HTTP requests for this host name, besides IP addresses and localhost; repeatable
    #[arg(long = "host", value_name = "NAME", env = "SYNC_HOSTS", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Also send deleted content to the Yjs clients of documents whose names start with this, such as yjs/history/; repeatable.
    /// Apps that show snapshots (gc: false) need this
    #[arg(long, value_name = "PREFIX", env = "SYNC_YJS_KEEP_DELETED", value_delimiter = ',')]
    yjs_keep_deleted: Vec<String>,
    /// Configuration file
    #[arg(long, value_name = "FILE", env = "SYNC_CONFIG")]
    config: Option<PathBuf>,
    /// Format of log lines
    #[arg(long, value_enum, default_value_t = LogFormat::Text)]
    log_format: LogFormat,
    /// Allow listening beyond this machine without keys (anyone can read and write everything) or without TLS (others can read
    /// the traffic)
    #[arg(long)]
    insecure: bool,
    /// Print the resulting configuration, without secrets, and exit
    #[arg(long)]
    print_config: bool,
}

/// The configuration file.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct File {
    name: Option<String>,
    listen: Option<SocketAddr>,
    data_dir: Option<PathBuf>,
    cache_mb: Option<usize>,
    max_drift_s: Option<u64>,
    cluster_size: Option<u16>,
    max_per_address: Option<usize>,
    #[serde(default)]
    only: Vec<String>,
    #[serde(default)]
    peers: Vec<String>,
    #[serde(default)]
    origins: Vec<String>,
    #[serde(default)]
    hosts: Vec<String>,
    #[serde(default)]
    yjs_keep_deleted: Vec<String>,
    fleet_secret: Option<String>,
    keys: Option<PathBuf>,
    audience: Option<String>,
    tls_cert: Option<PathBuf>,
    tls_key: Option<PathBuf>,
    access_token: Option<String>,
    ca: Option<PathBuf>,
    insecure: Option<bool>,
}

/// The beginning of a document's name, which is itself a valid name.
fn prefix(text: &str) -> Result<String, String> {
    let valid = text.parse::<DocId>();
    valid
        .map(|name| name.to_string())
        .map_err(|_| "expected the beginning of a document's name, such as notes/".to_owned())
}

/// The beginning of the name of a Yjs document. A room name alone would silently match nothing.
fn yjs_prefix(text: &str) -> anyhow::Result<String> {
    let text = text.trim().trim_end_matches('*');
    if !text.starts_with("yjs/") {
        bail!(
            "--yjs-keep-deleted {text:?} matches no Yjs document: their names start with yjs/, as in \"yjs/history/\""
        );
    }
    Ok(text.to_owned())
}

fn read(path: &Path) -> anyhow::Result<File> {
    let text = std::fs::read_to_string(path);
    let text = text.with_context(|| format!("cannot read the configuration file {}", path.display()))?;
    toml::from_str(&text).with_context(|| format!("in the configuration file {}", path.display()))
}

fn default_data_dir() -> anyhow::Result<PathBuf> {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let base = set("XDG_DATA_HOME").or_else(|| Some(set("HOME")?.join(".local/share")));
    Ok(base
        .context("there is no home directory: say where to store documents with --data-dir")?
        .join("sync-daemon"))
}

fn default_name() -> String {
    let name = std::env::var("HOSTNAME").ok().or_else(|| std::fs::read_to_string("/etc/hostname").ok());
    name.map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).unwrap_or_else(|| "daemon".into())
}

fn either(flags: Vec<String>, file: Vec<String>) -> Vec<String> {
    if flags.is_empty() { file } else { flags }
}

/// The resulting configuration, and the path of the key file.
fn effective(args: &RunArgs) -> anyhow::Result<(PeerConfig, PeerOptions, Option<PathBuf>)> {
    let file = args.config.as_deref().map(read).transpose()?.unwrap_or_default();
    let data_dir = if args.in_memory {
        None
    } else {
        Some(args.data_dir.clone().or(file.data_dir).map_or_else(default_data_dir, Ok)?)
    };
    let usual = PeerConfig::new(&args.name.clone().or(file.name).unwrap_or_else(default_name));
    let only = either(args.only.clone(), file.only);
    let only = only.iter().map(|text| prefix(text)).collect::<Result<Vec<_>, _>>();
    let only = only.map_err(|what| anyhow::anyhow!("in the configuration file, under `only`: {what}"))?;
    let tls = (args.tls_cert.clone().or(file.tls_cert), args.tls_key.clone().or(file.tls_key));
    let tls = match tls {
        (Some(chain), Some(key)) => Some(Certificate { chain, key }),
        (None, None) => None,
        _ => bail!("TLS needs both tls-cert and tls-key"),
    };
    let keys = args.keys.clone().or(file.keys);
    let audience = args.audience.clone().or(file.audience).filter(|audience| !audience.is_empty());
    if audience.is_some() && keys.is_none() {
        bail!("--audience needs --keys: without keys, the daemon checks no access tokens");
    }
    let credentials = CredentialArgs {
        access_token: args.credentials.access_token.clone().or(file.access_token),
        ca: args.credentials.ca.clone().or(file.ca),
    };
    let cache = args.cache_mb.or(file.cache_mb).map(|mib| mib.saturating_mul(1 << 20));
    let config = PeerConfig {
        cache_bytes: cache.unwrap_or(usual.cache_bytes),
        max_connections_per_address: args
            .max_per_address
            .or(file.max_per_address)
            .unwrap_or(usual.max_connections_per_address),
        max_drift: args.max_drift_s.or(file.max_drift_s).map_or(usual.max_drift, Duration::from_secs),
        listen: Some(args.listen.or(file.listen).unwrap_or(SocketAddr::from(([127, 0, 0, 1], 7420)))),
        insecure: args.insecure || file.insecure.unwrap_or(false),
        interest: if only.is_empty() { usual.interest } else { Interest { prefixes: only, names: vec![] } },
        keys: keys
            .as_deref()
            .map(access::read)
            .transpose()?
            .map(|keys| access::with_audience(keys, audience.as_deref())),
        tls,
        credentials: credentials.into(),
        peers: either(args.peers.clone(), file.peers),
        origins: either(args.origins.clone(), file.origins),
        hosts: either(args.hosts.clone(), file.hosts),
        fleet: args.fleet_secret.as_ref().or(file.fleet_secret.as_ref()).map(|secret| Fleet::of(secret)),
        cluster_size: args.cluster_size.or(file.cluster_size).map(usize::from),
        data_dir,
        ..usual
    };
    let mut options = PeerOptions::default();
    let keep_deleted = either(args.yjs_keep_deleted.clone(), file.yjs_keep_deleted);
    options.yjs_keep_deleted = keep_deleted
        .iter()
        .filter(|text| !text.trim().is_empty())
        .map(|text| yjs_prefix(text))
        .collect::<Result<_, _>>()?;
    Ok((config, options, keys))
}

pub(crate) async fn run(args: RunArgs) -> anyhow::Result<u8> {
    let (config, options, keys_file) = effective(&args)?;
    if args.print_config {
        print_config(&config, &options, keys_file.as_deref())?;
        return Ok(DONE);
    }
    let log = Log::install(args.log_format).context("cannot start the log")?;
    let _flush = log.flush_on_drop();
    let result = serve(config, options, keys_file).await.inspect_err(|error| log.fatal(error));
    Ok(if result.is_ok() { DONE } else { FAILED })
}

/// Runs the daemon until it is told to stop.
async fn serve(config: PeerConfig, options: PeerOptions, keys_file: Option<PathBuf>) -> anyhow::Result<()> {
    let peer = Peer::start_with(config.clone(), options).await?;
    let banner = banner(&config, &peer.status().await?.address);
    // Standard output is often the same pipe or file as the log, and must not stop the daemon either.
    tokio::task::spawn_blocking(move || {
        if let Err(error) = banner.iter().try_for_each(|line| output::line(line)) {
            tracing::warn!("{:#}", anyhow::Error::from(error));
        }
    });
    // This runs in the main task, so that the daemon cannot outlive it and keep accepting revoked keys.
    let follow_keys = async {
        match keys_file.zip(config.keys) {
            Some((path, keys)) => access::follow(path, keys).await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        result = stopped() => result?,
        never = follow_keys => match never {},
    }
    tracing::info!("stopping");
    tokio::spawn(async {
        if stopped().await.is_ok() {
            std::process::exit(130);
        }
    });
    peer.shutdown().await;
    Ok(())
}

fn print_config(
    config: &PeerConfig,
    options: &PeerOptions,
    keys_file: Option<&Path>,
) -> Result<(), WriteError> {
    outln!("name = {:?}", config.name)?;
    outln!("listen = {:?}", config.listen.map(|listen| listen.to_string()).unwrap_or_default())?;
    if let Some(dir) = &config.data_dir {
        outln!("data-dir = {dir:?}")?;
    }
    outln!("cache-mb = {}", config.cache_bytes >> 20)?;
    outln!("max-drift-s = {}", config.max_drift.as_secs())?;
    if let Some(keys) = keys_file {
        outln!("keys = {keys:?}")?;
    }
    if let Some(audience) = config.keys.as_ref().and_then(Keys::audience) {
        outln!("audience = {audience:?}")?;
    }
    if let Some(tls) = &config.tls {
        outln!("tls-cert = {:?}", tls.chain)?;
        outln!("tls-key = {:?}", tls.key)?;
    }
    if let Some(ca) = &config.credentials.authority {
        outln!("ca = {ca:?}")?;
    }
    if let Some(daemons) = config.cluster_size {
        outln!("cluster-size = {daemons}")?;
    }
    outln!("max-per-address = {}", config.max_connections_per_address)?;
    if config.interest != Interest::everything() {
        outln!("only = {:?}", config.interest.prefixes)?;
    }
    outln!("peers = {:?}", config.peers)?;
    outln!("origins = {:?}", config.origins)?;
    outln!("hosts = {:?}", config.hosts)?;
    if !options.yjs_keep_deleted.is_empty() {
        outln!("yjs-keep-deleted = {:?}", options.yjs_keep_deleted)?;
    }
    outln!("insecure = {}", config.insecure)?;
    if config.credentials.access_token.is_some() || config.fleet.is_some() {
        outln!("# An access-token or fleet-secret is also set, and not shown.")?;
    }
    Ok(())
}

/// The lines that tell the user that the daemon is ready at `url`, and what to try.
fn banner(config: &PeerConfig, url: &str) -> Vec<String> {
    let version = env!("CARGO_PKG_VERSION");
    let mut lines = vec![format!("sync-daemon {version} is {:?}, ready at {url}", config.name)];
    lines.push(match &config.data_dir {
        Some(dir) => format!("  documents   {}", dir.display()),
        None => "  documents   in memory only: they are lost when the daemon ends".to_owned(),
    });
    let only = config.interest.prefixes.join(", ");
    if !only.is_empty() {
        lines.push(format!("  only        {only}"));
    }
    let first = config.interest.prefixes.first().filter(|prefix| !prefix.is_empty());
    let example = first.map_or("notes/a".to_owned(), |prefix| format!("{prefix}a"));
    let (token, fragment, access) = match config.keys {
        Some(_) => (" --access-token TOKEN", "#TOKEN", "with a TOKEN: sync-daemon access-token --help"),
        None => ("", "", "anyone who can reach this address can read and write everything"),
    };
    lines.extend([
        format!("  try         sync-daemon put --to {url}{token} {example} title=hello"),
        format!("              sync-daemon status --to {url}{token}"),
        format!("  look        {}/{fragment}", url.replacen("ws", "http", 1)),
        format!("  access      {access}"),
    ]);
    lines
}
