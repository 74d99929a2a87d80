//! [`Settings`]: what the parts and the parameters of a database URL ask for.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, SslMode, SslNegotiation, TargetSessionAttrs};
use tokio_rustls::rustls::ClientConfig;

use super::tls::Tls;
use crate::fleet::url::{self, Url};

const DEFAULT_PORT: u16 = 5432;
const DEFAULT_POOL_SIZE: u32 = 8;
/// With only one connection, a long query would hold up all commits.
const POOL_SIZES: std::ops::RangeInclusive<u32> = 2..=1000;
const DEFAULT_CONNECT_SECONDS: u32 = 5;
/// Parameters that providers add for other clients. Ignoring them weakens nothing.
const IGNORED: [&str; 14] = [
    "client_encoding",
    "default_query_exec_mode",
    "load_balance_hosts",
    "pgbouncer",
    "pool_mode",
    "pool_timeout",
    "preparethreshold",
    "socket_timeout",
    "sslcompression",
    "sslsni",
    "statement_cache_size",
    "supa",
    "uselibpqcompat",
    "workaround",
];

#[derive(Debug)]
pub(in crate::fleet::database) struct Settings {
    /// The name of each host for messages, and how to connect to it.
    pub(in crate::fleet::database) hosts: Vec<(String, Config)>,
    pub(in crate::fleet::database) pool_size: usize,
    /// How long one host has to accept a connection and a login.
    pub(in crate::fleet::database) connect_within: Duration,
    tls: Tls,
}

impl Settings {
    /// `variable` looks up an environment variable.
    pub(super) fn new(url: &Url, variable: &dyn Fn(&str) -> Option<String>) -> Result<Self, String> {
        let mut given = Parameters::of(url);
        let tls = tls(&mut given, variable)?;
        let mut config = session(url, &mut given, variable)?;
        config.ssl_mode(tls.ssl_mode());
        set_keepalives(&mut config, &mut given)?;
        let hosts = hosts(url, &mut given)?.into_iter().map(|(host, port)| for_host(&config, &host, port));
        let hosts = hosts.collect();
        let pool_size =
            given.number(&["pool_size", "pool_max_conns", "connection_limit"], DEFAULT_POOL_SIZE)?;
        let connect_seconds = given.number(&["connect_timeout"], 0)?;
        let connect_seconds = if connect_seconds == 0 { DEFAULT_CONNECT_SECONDS } else { connect_seconds };
        given.refuse_the_rest()?;
        Ok(Settings {
            hosts,
            pool_size: pool_size.clamp(*POOL_SIZES.start(), *POOL_SIZES.end()) as usize,
            connect_within: Duration::from_secs(connect_seconds.into()),
            tls,
        })
    }

    pub(in crate::fleet::database) fn tls_config(
        &self,
        authority: Option<&Path>,
    ) -> Result<ClientConfig, String> {
        self.tls.config(authority)
    }

    pub(in crate::fleet::database) fn is_tls_optional(&self) -> bool {
        self.tls.is_optional()
    }
}

/// The parameters that have not been used yet. Of two with one name, the last one counts.
struct Parameters<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> Parameters<'a> {
    fn of(url: &'a Url) -> Self {
        let pairs = url.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        Parameters(pairs.filter(|(name, value)| !value.is_empty() && !IGNORED.contains(name)).collect())
    }

    /// Takes a parameter that has several names, of which the first is preferred.
    fn take(&mut self, names: &[&str]) -> Option<&'a str> {
        names.iter().filter_map(|name| self.0.remove(*name)).reduce(|first, _| first)
    }

    fn number(&mut self, names: &[&str], default: u32) -> Result<u32, String> {
        let number = self.take(names).map_or(Ok(default), str::parse);
        number.map_err(|_| format!("{} must be a whole number", names.join(" or ")))
    }

    /// Takes a parameter that must be one of these words. The first is the default.
    fn choice(&mut self, name: &str, words: &[&'static str]) -> Result<&'static str, String> {
        let given = self.take(&[name]);
        let word = words.iter().find(|word| given.is_none_or(|given| given.eq_ignore_ascii_case(word)));
        word.copied().ok_or_else(|| format!("{name} must be {}", words.join(" or ")))
    }

    /// A misspelled `sslmode` must not pass unnoticed.
    fn refuse_the_rest(self) -> Result<(), String> {
        self.0.keys().next().map_or(Ok(()), |name| Err(format!("the parameter {name} is not supported")))
    }
}

fn tls(given: &mut Parameters<'_>, variable: &dyn Fn(&str) -> Option<String>) -> Result<Tls, String> {
    given.choice("gssencmode", &["disable", "prefer"])?;
    let by_switch =
        matches!(given.choice("ssl", &["false", "0", "true", "1"])?, "true" | "1").then_some("require");
    let mode = given.take(&["sslmode"]).or(by_switch).map(str::to_owned).or_else(|| variable("PGSSLMODE"));
    let roots = given.take(&["sslrootcert"]).map(str::to_owned).or_else(|| variable("PGSSLROOTCERT"));
    Tls::new(mode.as_deref(), roots.as_deref())
}

/// The login and the options of a session.
fn session(
    url: &Url,
    given: &mut Parameters<'_>,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Config, String> {
    let mut config = Config::new();
    if let Some(user) = url.user.clone().or_else(|| variable("PGUSER")) {
        config.user(user);
    }
    if let Some(password) = url.password.clone().or_else(|| variable("PGPASSWORD").map(String::into_bytes)) {
        config.password(password);
    }
    if let Some(name) = given.take(&["dbname"]).or(Some(url.path.as_str())).filter(|name| !name.is_empty()) {
        config.dbname(name);
    }
    let mut options = Vec::from_iter(given.take(&["options"]).map(|options| options.replace("-c+", "-c ")));
    // A pooler may refuse options, so the default schema is not sent.
    let schema = given.take(&["search_path", "schema", "currentschema"]).filter(|schema| *schema != "public");
    options.extend(schema.map(|schema| format!("-c search_path={}", schema.replace(' ', "\\ "))));
    if !options.is_empty() {
        config.options(options.join(" "));
    }
    config.application_name(
        given.take(&["application_name", "fallback_application_name"]).unwrap_or("sync-daemon"),
    );
    config.channel_binding(match given.choice("channel_binding", &["prefer", "require", "disable"])? {
        "prefer" => ChannelBinding::Prefer,
        "require" => ChannelBinding::Require,
        _ => ChannelBinding::Disable,
    });
    if given.choice("sslnegotiation", &["postgres", "direct"])? == "direct" {
        config.ssl_negotiation(SslNegotiation::Direct);
    }
    // A daemon has no use for a standby, whatever the URL allows.
    given.choice("target_session_attrs", &["read-write", "primary", "any"])?;
    config.target_session_attrs(TargetSessionAttrs::ReadWrite);
    Ok(config)
}

/// By default, a host that has vanished from the network is given up after about six seconds.
fn set_keepalives(config: &mut Config, given: &mut Parameters<'_>) -> Result<(), String> {
    let seconds = |count: u32| Duration::from_secs(count.max(1).into());
    config
        .keepalives(given.number(&["keepalives"], 1)? != 0)
        .keepalives_idle(seconds(given.number(&["keepalives_idle"], 3)?))
        .keepalives_interval(seconds(given.number(&["keepalives_interval"], 1)?))
        .keepalives_retries(given.number(&["keepalives_count"], 3)?.max(1))
        .tcp_user_timeout(Duration::from_millis(given.number(&["tcp_user_timeout"], 6000)?.into()));
    Ok(())
}

/// The parameters `host` and `port` override the hosts and ports before the path.
fn hosts(url: &Url, given: &mut Parameters<'_>) -> Result<Vec<(String, u16)>, String> {
    let mut hosts = match given.take(&["host"]) {
        Some(names) => {
            let port = url.hosts.first().and_then(|(_, port)| *port);
            names.split(',').map(|name| (name.to_owned(), port)).collect()
        }
        None if url.hosts.is_empty() => vec![(String::new(), None)],
        None => url.hosts.clone(),
    };
    if let Some(ports) = given.take(&["port"]) {
        let ports = Vec::from_iter(ports.split(','));
        if ports.len() != 1 && ports.len() != hosts.len() {
            return Err("port must have one entry, or one for each host".into());
        }
        for ((_, port), text) in hosts.iter_mut().zip(ports.iter().cycle()) {
            *port = Some(url::port(text).map_err(|error| error.to_string())?);
        }
    }
    Ok(hosts.into_iter().map(|(host, port)| (host, port.unwrap_or(DEFAULT_PORT))).collect())
}

/// A host that starts with a slash is the folder of a Unix socket, and an empty one is the usual such folder.
fn for_host(common: &Config, host: &str, port: u16) -> (String, Config) {
    const DEBIAN_SOCKETS: &str = "/var/run/postgresql";
    let host = match host {
        "" if !cfg!(unix) => "localhost",
        "" if Path::new(DEBIAN_SOCKETS).is_dir() => DEBIAN_SOCKETS,
        "" => "/tmp",
        host => host,
    };
    let mut config = common.clone();
    config.host(host).port(port);
    if host.starts_with('/') {
        config.ssl_mode(SslMode::Disable);
    }
    (if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }, config)
}
