//! Merges flags, environment variables and the configuration file into the daemon's settings.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use crdt::sync::{Fleet, Interest};
use serde::Deserialize;
use sync_daemon::{Certificate, Keys, PeerConfig, PeerOptions, http};

use super::args::{MAX_CLUSTER_SIZE, RunArgs, format_retention, listen_address, prefix, retention};
use super::defaults;
use crate::cli::access;
use crate::cli::client::CredentialArgs;
use crate::output::{WriteError, outln};

/// The configuration file.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct ConfigFile {
    name: Option<String>,
    listen: Option<String>,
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
    #[serde(default)]
    retention: Vec<String>,
    fleet_secret: Option<String>,
    keys: Option<PathBuf>,
    audience: Option<String>,
    tls_cert: Option<PathBuf>,
    tls_key: Option<PathBuf>,
    access_token: Option<String>,
    ca: Option<PathBuf>,
    insecure: Option<bool>,
}

/// Returns the effective settings and the path of the key file.
pub(super) fn resolve(args: &RunArgs) -> anyhow::Result<(PeerConfig, PeerOptions, Option<PathBuf>)> {
    let file = args.config.as_deref().map(read).transpose()?.unwrap_or_default();
    let data_dir = if args.in_memory {
        None
    } else {
        Some(args.data_dir.clone().or(file.data_dir).map_or_else(defaults::data_dir, Ok)?)
    };
    let base = PeerConfig::new(&args.name.clone().or(file.name).unwrap_or_else(defaults::name));
    let only = flags_or_file(args.only.clone(), file.only);
    let only = only.iter().map(|text| prefix(text)).collect::<Result<Vec<_>, _>>();
    let only = only.map_err(invalid("only"))?;
    let listen = file.listen.as_deref().map(listen_address).transpose().map_err(invalid("listen"))?;
    if file.cluster_size.is_some_and(|size| !(1..=MAX_CLUSTER_SIZE).contains(&size)) {
        return Err(invalid("cluster-size")(format!("expected a number from 1 to {MAX_CLUSTER_SIZE}")));
    }
    let peers = flags_or_file(args.peers.clone(), file.peers);
    for peer in &peers {
        http::check_address(peer)?;
    }
    let tls = (args.tls_cert.clone().or(file.tls_cert), args.tls_key.clone().or(file.tls_key));
    let tls = match tls {
        (Some(chain), Some(key)) => Some(Certificate { chain, key }),
        (None, None) => None,
        _ => bail!("tls-cert and tls-key must be set together"),
    };
    let keys = args.keys.clone().or(file.keys);
    let audience = args.audience.clone().or(file.audience).filter(|audience| !audience.is_empty());
    if audience.is_some() && keys.is_none() {
        bail!("--audience needs --keys: access tokens are not checked without a key file");
    }
    let credentials = CredentialArgs {
        access_token: args.credentials.access_token.clone().or(file.access_token),
        ca: args.credentials.ca.clone().or(file.ca),
    };
    let cache = args.cache_mb.or(file.cache_mb).map(|mib| mib.saturating_mul(1 << 20));
    let config = PeerConfig {
        cache_bytes: cache.unwrap_or(base.cache_bytes),
        max_connections_per_address: args
            .max_per_address
            .or(file.max_per_address)
            .unwrap_or(base.max_connections_per_address),
        max_drift: args.max_drift_s.or(file.max_drift_s).map_or(base.max_drift, Duration::from_secs),
        listen: Some(args.listen.or(listen).unwrap_or(SocketAddr::from(([127, 0, 0, 1], 7420)))),
        insecure: args.insecure || file.insecure.unwrap_or(false),
        interest: if only.is_empty() { base.interest } else { Interest { prefixes: only, names: vec![] } },
        keys: keys
            .as_deref()
            .map(access::read)
            .transpose()?
            .map(|keys| access::with_audience(keys, audience.as_deref())),
        tls,
        credentials: credentials.into(),
        peers,
        origins: flags_or_file(args.origins.clone(), file.origins),
        hosts: flags_or_file(args.hosts.clone(), file.hosts),
        fleet: args.fleet_secret.as_ref().or(file.fleet_secret.as_ref()).map(|secret| Fleet::of(secret)),
        cluster_size: args.cluster_size.or(file.cluster_size).map(usize::from),
        data_dir,
        ..base
    };
    let mut options = PeerOptions::default();
    let keep_deleted = flags_or_file(args.yjs_keep_deleted.clone(), file.yjs_keep_deleted);
    options.yjs_keep_deleted = keep_deleted
        .iter()
        .filter(|text| !text.trim().is_empty())
        .map(|text| yjs_prefix(text))
        .collect::<Result<_, _>>()?;
    let in_file = file.retention.iter().map(|text| retention(text)).collect::<Result<Vec<_>, _>>();
    for (prefix, period) in flags_or_file(args.retention.clone(), in_file.map_err(invalid("retention"))?) {
        if options.retention.insert(prefix.clone(), period).is_some_and(|other| other != period) {
            bail!("the prefix {prefix:?} has two different retention periods");
        }
    }
    args.auth.apply(&mut options)?;
    Ok((config, options, keys))
}

/// Describes a value in the configuration file that is not valid.
fn invalid(key: &str) -> impl Fn(String) -> anyhow::Error {
    move |cause| anyhow::anyhow!("invalid value for `{key}` in the configuration file: {cause}")
}

fn read(path: &Path) -> anyhow::Result<ConfigFile> {
    let text = access::read_text(path);
    let text = text.with_context(|| format!("cannot read the configuration file {}", path.display()))?;
    toml::from_str(&text).with_context(|| format!("invalid configuration file {}", path.display()))
}

/// A list from flags or the environment replaces the list in the file; the two are not merged.
fn flags_or_file<T>(flags: Vec<T>, file: Vec<T>) -> Vec<T> {
    if flags.is_empty() { file } else { flags }
}

/// Parses a prefix of Yjs document names. A bare room name is rejected, as it would silently match nothing.
fn yjs_prefix(text: &str) -> anyhow::Result<String> {
    let text = text.trim().trim_end_matches('*');
    if !text.starts_with("yjs/") {
        bail!(
            "--yjs-keep-deleted {text:?} matches no Yjs document: the prefix must start with yjs/, as in \"yjs/history/\""
        );
    }
    Ok(text.to_owned())
}

/// Prints the settings, except for secrets, as a configuration file.
pub(super) fn print(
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
    if !options.retention.is_empty() {
        outln!("retention = {:?}", Vec::from_iter(options.retention.iter().map(format_retention)))?;
    }
    outln!("insecure = {}", config.insecure)?;
    if config.credentials.access_token.is_some() || config.fleet.is_some() {
        outln!("# access-token or fleet-secret is set; secrets are not printed.")?;
    }
    Ok(())
}
