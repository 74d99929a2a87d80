//! Turns the merged settings into the configuration of a [`Peer`](sync_daemon::Peer), and reads the files
//! that they name.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use crdt::sync::{Fleet, Interest};
use sync_daemon::internal::http;
use sync_daemon::{AccessToken, Certificate, Credentials, Keys, PeerConfig, PeerOptions};

use super::args::{Settings, format_retention};
use super::defaults;
use super::sources::{RunArgs, Values};
use crate::cli::access;

/// A complete and valid configuration of the daemon.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) values: Values,
    pub(super) settings: Settings,
    pub(super) peer: PeerConfig,
    pub(super) options: PeerOptions,
}

impl Config {
    /// Reads the configuration from all sources. This changes nothing.
    pub(super) fn load(args: &RunArgs) -> anyhow::Result<Config> {
        let mut values = Values::merge(args)?;
        let settings = values.parse()?;
        check_storage(&settings, &values)?;
        let (peer, options) = (peer_config(&settings, &values)?, peer_options(&settings, &values)?);
        refuse_empty_authentication(&values)?;
        values.set("name", [&peer.name]);
        values.set("listen", [settings.listen.to_string()]);
        values.set("data-dir", &peer.data_dir);
        values.set("retention", options.retention.iter().map(format_retention));
        values.set("expire", options.expire.iter().map(format_retention));
        // A reload then notices a new token in the same file.
        values.set("access-token", peer.credentials.access_token.iter().map(ToString::to_string));
        if values.compare_sources("access-token", "access-token-file").is_gt() {
            values.set("access-token-file", None::<String>);
        }
        Ok(Config { values, settings, peer, options })
    }

    /// Refuses a data directory that could not be created, because it or one of its parents is a file.
    pub(super) fn check_data_dir(&self) -> anyhow::Result<()> {
        let existing = self.peer.data_dir.iter().flat_map(|dir| dir.ancestors()).find(|path| path.exists());
        match existing {
            Some(path) if !path.is_dir() => {
                bail!("cannot use --data-dir: {} is not a directory", path.display())
            }
            _ => Ok(()),
        }
    }
}

/// An empty variable counts as unset, but a secret that failed to expand must not turn authentication off.
fn refuse_empty_authentication(values: &Values) -> anyhow::Result<()> {
    let ways = ["keys", "jwks", "issuer", "auth-url"].into_iter().filter_map(|key| values.get(key));
    if ways.clone().any(|way| !way.items.is_empty()) {
        return Ok(());
    }
    let empty = values.empty_variables();
    match ways.flat_map(|way| way.setting.variables()).find(|name| empty.contains(name)) {
        Some(name) => bail!("{name} is empty: give it a value, or unset it to run without authentication"),
        None => Ok(()),
    }
}

/// Refuses settings that contradict `--store`, or need it.
fn check_storage(settings: &Settings, values: &Values) -> anyhow::Result<()> {
    // The URL would become the name of a directory, and the banner would show its password.
    let data_dir = settings.data_dir.as_deref().map(Path::to_string_lossy).unwrap_or_default();
    ensure!(
        !["postgres://", "postgresql://"].iter().any(|scheme| data_dir.starts_with(scheme)),
        "--data-dir takes a directory; use --store for a database"
    );
    if settings.store.is_none() {
        let is_empty = values.empty_variables().iter().any(|name| name == "SYNC_STORE");
        let hint = if is_empty { ", and SYNC_STORE is empty" } else { "" };
        ensure!(
            settings.bus.is_none(),
            "--bus needs --store: the daemons of a fleet share one database{hint}{}",
            values.variable_hint("bus")
        );
        return Ok(());
    }
    let hint = values.variable_hint("store");
    // The container image sets the variable, and has no way to unset it.
    let gives_way =
        values.is_from_environment("data-dir") || values.compare_sources("data-dir", "store").is_lt();
    ensure!(gives_way, "--store cannot be used with --data-dir: documents are kept in one of the two{hint}");
    ensure!(
        !settings.in_memory,
        "--store cannot be used with --in-memory: documents are kept in one of the two{hint}"
    );
    Ok(())
}

fn peer_config(settings: &Settings, values: &Values) -> anyhow::Result<PeerConfig> {
    for peer in &settings.peers {
        http::check_address(peer).map_err(|error| values.invalid("peers", error))?;
    }
    for origin in &settings.origins {
        http::check_origin(origin).map_err(|error| values.invalid("origins", error))?;
    }
    for host in &settings.hosts {
        http::check_host(host).map_err(|error| values.invalid("hosts", error))?;
    }
    let data_dir = if settings.in_memory || settings.store.is_some() {
        None
    } else {
        Some(settings.data_dir.clone().map_or_else(defaults::data_dir, Ok)?)
    };
    let name = settings.name.clone().filter(|name| !name.is_empty()).unwrap_or_else(defaults::name);
    let interest = match settings.only.as_slice() {
        [] => Interest::everything(),
        prefixes if prefixes.iter().any(String::is_empty) => Interest::everything(),
        prefixes => Interest { prefixes: prefixes.to_vec(), names: vec![] },
    };
    let tls = settings.tls_cert.clone().zip(settings.tls_key.clone());
    Ok(PeerConfig {
        interest,
        listen: Some(settings.listen),
        insecure: settings.insecure,
        keys: keys(settings, values)?,
        tls: tls.map(|(chain, key)| Certificate { chain, key }),
        peers: settings.peers.clone(),
        credentials: Credentials {
            access_token: access_token(settings, values)?,
            authority: settings.credentials.ca.clone(),
        },
        fleet: settings.sketch_secret.as_deref().filter(|secret| !secret.is_empty()).map(Fleet::of),
        cluster_size: settings.cluster_size.map(usize::from),
        data_dir,
        cache_bytes: settings.cache_mb.saturating_mul(1 << 20),
        max_drift: settings.max_drift_s.map_or(Duration::MAX, Duration::from_secs),
        origins: settings.origins.clone(),
        hosts: settings.hosts.clone(),
        max_connections_per_address: settings.max_per_address,
        ..PeerConfig::new(&name)
    })
}

fn peer_options(settings: &Settings, values: &Values) -> anyhow::Result<PeerOptions> {
    let mut options = PeerOptions::default();
    let prefixes = settings.yjs_keep_deleted.iter().map(|text| yjs_prefix(text));
    options.yjs_keep_deleted =
        prefixes.collect::<Result<_, _>>().map_err(|error| values.invalid("yjs-keep-deleted", error))?;
    options.retention = retention(&settings.retention).map_err(|error| values.invalid("retention", error))?;
    options.expire = retention(&settings.expire).map_err(|error| values.invalid("expire", error))?;
    if let Some(url) = settings.public_url.as_ref().filter(|url| !url.is_empty()) {
        http::check_address(url).map_err(|error| values.invalid("public-url", error))?;
        options.public_url = Some(url.clone());
    }
    settings.auth.apply(&access::audiences(&settings.audience), &mut options)?;
    let stems = |list: &[String]| list.iter().map(|it| it.trim_end_matches('*').to_owned()).collect();
    options.allow_relay = stems(&settings.allow_relay);
    options.strict_authors = stems(&settings.strict_authors);
    #[cfg(feature = "fleet")]
    {
        options.store.clone_from(&settings.store);
        options.bus.clone_from(&settings.bus);
    }
    let decider = settings.decider.as_deref().filter(|decider| !decider.trim().is_empty());
    options.decider =
        decider.map(str::parse).transpose().map_err(|error| values.invalid("decider", error))?;
    options.read_only = settings.read_only;
    (options.cluster, options.bandwidth_limit) = (settings.cluster.clone(), settings.bandwidth_limit);
    options.mesh = settings.mesh;
    options.no_compression = settings.no_compression;
    options.keepalive = settings.keepalive;
    options.idle_timeout = settings.idle_timeout;
    options.send_first = settings.send_first.clone();
    options.devices.listen = settings.pair_listen;
    options.devices.addresses.clone_from(&settings.pair_addresses);
    options.devices.discover = settings.discover;
    settings.quotas.apply(&mut options)?;
    settings.webhooks.apply(&mut options)?;
    settings.versions.apply(&mut options)?;
    Ok(options)
}

fn keys(settings: &Settings, values: &Values) -> anyhow::Result<Option<Keys>> {
    let audiences = access::audiences(&settings.audience);
    let Some(path) = &settings.keys else {
        ensure!(
            audiences.is_empty() || settings.auth.has_provider(),
            "--audience needs --keys, --issuer or --jwks: without them, no `aud` claim is checked"
        );
        return Ok(None);
    };
    let keys = access::read(path).map_err(|error| values.invalid("keys", error))?;
    Ok(Some(keys.with_audiences(&access::own_audiences(&audiences))))
}

/// The daemon's own token. If it is given both directly and as a file, the stronger source decides.
fn access_token(settings: &Settings, values: &Values) -> anyhow::Result<Option<AccessToken>> {
    let direct = settings.credentials.access_token.clone().filter(|token| !token.is_empty());
    let order = values.compare_sources("access-token", "access-token-file");
    let (key, token) = match (direct, &settings.access_token_file, order) {
        (None, None, _) => return Ok(None),
        (Some(_), Some(_), Ordering::Equal) => {
            return Err(values.invalid("access-token-file", "access-token is set too; use only one of them"));
        }
        (Some(token), None, _) | (Some(token), _, Ordering::Greater) => ("access-token", Ok(token)),
        (_, Some(path), _) => ("access-token-file", read_token(path)),
    };
    let token = token.map_err(|error| values.invalid(key, error))?;
    if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(values.invalid(key, "expected one token, without spaces or line breaks"));
    }
    Ok(Some(token.as_str().into()))
}

fn read_token(path: &Path) -> anyhow::Result<String> {
    let text = crdt_input::read_file(path).with_context(|| format!("cannot read {}", path.display()))?;
    let token = text.trim();
    ensure!(!token.is_empty(), "{} is empty", path.display());
    Ok(token.to_owned())
}

fn retention(periods: &[(String, Duration)]) -> anyhow::Result<BTreeMap<String, Duration>> {
    let mut by_prefix = BTreeMap::new();
    for (prefix, period) in periods {
        if by_prefix.insert(prefix.clone(), *period).is_some_and(|other| other != *period) {
            bail!("the prefix {prefix:?} has two different retention periods");
        }
    }
    Ok(by_prefix)
}

/// Parses a prefix of Yjs document names. A bare room name is rejected, as it would silently match nothing.
fn yjs_prefix(text: &str) -> anyhow::Result<String> {
    let text = text.trim_end_matches('*');
    ensure!(
        text.starts_with("yjs/"),
        "{text:?} matches no Yjs document: the prefix must start with yjs/, as in \"yjs/history/\""
    );
    Ok(text.to_owned())
}
