//! [`BusUrl`]: where the bus is, and how to log in.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use sync_daemon_engine::net::tls::{self, Certificate, client_certificate};
use sync_daemon_store::error::StartError;
use tokio_rustls::rustls::ClientConfig;

use crate::url::{self, BadUrl, Url};

const SCHEMES: [&str; 12] = [
    "redis",
    "rediss",
    "valkey",
    "valkeys",
    "redis+sentinel",
    "rediss+sentinel",
    "valkey+sentinel",
    "valkeys+sentinel",
    "redis-sentinel",
    "rediss-sentinel",
    "valkey-sentinel",
    "valkeys-sentinel",
];
const EXAMPLE: &str = "redis://USER:PASSWORD@HOST:PORT";
const SENTINEL_EXAMPLE: &str = "redis+sentinel://HOST:PORT,HOST:PORT/NAME";
const DEFAULT_PORT: u16 = 6379;
const DEFAULT_SENTINEL_PORT: u16 = 26_379;

/// A user, unless it is the default one, and a password.
pub(super) type Login<'a> = (Option<&'a str>, &'a [u8]);

/// The address of a Redis or Valkey server, of one or more nodes of a cluster, or of the sentinels that know the
/// primary. It prints without its passwords.
///
/// The schemes that start with `rediss` and `valkeys` use TLS. A database number has no effect, because channels belong
/// to no database.
///
/// ```
/// # use sync_daemon_fleet::BusUrl;
/// let url: BusUrl = "rediss://sync:secret@one.example,two.example:6380".parse()?;
/// assert_eq!(url.to_string(), "rediss://sync:***@one.example,two.example:6380");
/// let url: BusUrl = "redis+sentinel://one.example,two.example/mymaster?sentinel_password=secret".parse()?;
/// assert_eq!(url.to_string(), "redis+sentinel://one.example,two.example/mymaster?sentinel_password=***");
/// # Ok::<(), sync_daemon_fleet::BadUrl>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct BusUrl(Url);

impl BusUrl {
    /// Checks the certificates that a connection would use, without connecting.
    /// `authority` is `Credentials::authority`.
    ///
    /// # Errors
    /// One of them cannot be used.
    pub fn check(&self, authority: Option<&Path>) -> Result<(), StartError> {
        let refuse = |reason| StartError::Fleet { reason: format!("cannot use the bus: {reason}") };
        self.tls_config(authority).map(drop).map_err(refuse)
    }

    /// Reads the certificates, if the URL asks for TLS.
    pub(super) fn tls_config(&self, authority: Option<&Path>) -> Result<Option<ClientConfig>, String> {
        if !self.uses_tls() {
            return Ok(None);
        }
        let authority = self.parameter("ssl_ca_certs").map(Path::new).or(authority);
        let mut config = tls::client_config(authority).map_err(|error| error.to_string())?;
        if let Some(chain) = self.parameter("ssl_certfile") {
            // One file may have both.
            let key = self.parameter("ssl_keyfile").unwrap_or(chain);
            client_certificate::present(&mut config, Certificate { chain: chain.into(), key: key.into() })?;
        }
        Ok(Some(config))
    }

    fn uses_tls(&self) -> bool {
        ["rediss", "valkeys"].iter().any(|start| self.0.scheme.starts_with(start))
    }

    /// Of two parameters with one name, the last one counts.
    fn parameter(&self, name: &str) -> Option<&str> {
        self.0.parameters.iter().rfind(|(given, _)| given == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn login(&self) -> Option<Login<'_>> {
        Some((self.0.user.as_deref(), self.0.password.as_deref()?))
    }

    pub(super) fn sentinel_login(&self) -> Option<Login<'_>> {
        Some((self.parameter("sentinel_username"), self.parameter("sentinel_password")?.as_bytes()))
    }

    /// The name under which the sentinels know the primary, if the hosts are sentinels.
    pub(super) fn service(&self) -> Option<&str> {
        self.0.scheme.ends_with("sentinel").then_some(&self.0.path)
    }

    pub(super) fn seeds(&self) -> Vec<Address> {
        let default = if self.service().is_some() { DEFAULT_SENTINEL_PORT } else { DEFAULT_PORT };
        let address = |(host, port): &(String, Option<u16>)| Address {
            host: host.clone(),
            port: port.unwrap_or(default),
        };
        self.0.hosts.iter().map(address).collect()
    }

    /// Refuses the parameters that would have no effect.
    fn check_parameters(&self) -> Result<(), BadUrl> {
        let has = |start: &str| self.0.parameters.iter().any(|(name, _)| name.starts_with(start));
        let reason = if has("ssl_") && !self.uses_tls() {
            "certificates need TLS; write rediss://"
        } else if has("ssl_keyfile") && !has("ssl_certfile") {
            "ssl_keyfile needs ssl_certfile"
        } else if has("sentinel_username") && !has("sentinel_password") {
            "sentinel_username needs sentinel_password"
        } else {
            return Ok(());
        };
        Err(BadUrl(reason.into()))
    }
}

impl FromStr for BusUrl {
    type Err = BadUrl;

    fn from_str(text: &str) -> Result<Self, BadUrl> {
        if SCHEMES.iter().any(|scheme| text.replace(' ', "").contains(&format!(",{scheme}://"))) {
            return Err(BadUrl("list all hosts in one URL: redis://HOST:PORT,HOST:PORT".into()));
        }
        let (text, fragment) = split_fragment(text);
        let mut url = Url::parse(text, &SCHEMES, EXAMPLE)?;
        let named = normalize_parameters(&mut url)?.or(fragment.map(str::to_owned));
        if url.hosts.is_empty() || url.hosts.iter().any(|(host, _)| host.is_empty()) {
            return Err(BadUrl(format!("the host is missing; expected a URL such as {EXAMPLE}")));
        }
        if url.scheme.ends_with("sentinel") {
            url.path = service(&url.path, named)?;
        } else if !is_database(&url.path) || url.hosts.iter().any(|(host, _)| host.contains('#')) {
            return Err(BadUrl("only a database number may follow the host".into()));
        }
        // redis-cli reads `redis://WORD@HOST` as a password, so the word must not be printed.
        if url.password.is_none() {
            url.password = url.user.take().filter(|user| user != "default").map(String::into_bytes);
        }
        let url = BusUrl(url);
        url.check_parameters().map(|()| url)
    }
}

/// Lettuce writes `redis-sentinel://HOST#NAME`. Any other `#` is part of a password.
fn split_fragment(text: &str) -> (&str, Option<&str>) {
    let is_lettuce = text.split_once("://").is_some_and(|(scheme, _)| scheme.ends_with("-sentinel"));
    match text.trim().rsplit_once('#') {
        Some((rest, name)) if is_lettuce && !name.contains('@') && !rest.contains("password=") => {
            (rest, Some(name))
        }
        _ => (text, None),
    }
}

/// Keeps the parameters that are needed later, each under one name. Returns the name of the primary, if one gives it.
fn normalize_parameters(url: &mut Url) -> Result<Option<String>, BadUrl> {
    let (has_sentinels, mut service) = (url.scheme.ends_with("sentinel"), None);
    for (name, value) in std::mem::take(&mut url.parameters) {
        let mut keep = |name: &str| url.parameters.push((name.to_owned(), value.clone()));
        match (name.as_str(), value.to_ascii_lowercase().as_str()) {
            ("ssl_certfile" | "sslcert", _) => keep("ssl_certfile"),
            ("ssl_keyfile" | "sslkey", _) => keep("ssl_keyfile"),
            ("ssl_ca_certs" | "sslrootcert", _) => keep("ssl_ca_certs"),
            ("sentinel_username" | "sentinel_password", _) if has_sentinels => keep(&name),
            ("master_name" | "sentinelmasterid", _) if has_sentinels => service = Some(value),
            ("sentinel_username" | "sentinel_password" | "master_name" | "sentinelmasterid", _) => {
                return Err(BadUrl(format!("the parameter {name} needs a URL such as {SENTINEL_EXAMPLE}")));
            }
            ("addr", _) => url.hosts.push(url::host(&value)?),
            ("ssl" | "tls", "true") => {
                url.scheme = if has_sentinels { "rediss+sentinel" } else { "rediss" }.to_owned();
            }
            // These are options of other clients, which change nothing here.
            ("db" | "family" | "protocol", _) | ("ssl_cert_reqs", "required" | "cert_required") => {}
            _ => return Err(BadUrl(format!("the parameter {name} is not supported"))),
        }
    }
    Ok(service)
}

fn is_database(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The name of the primary. The path is `NAME`, `NAME/DATABASE` or `DATABASE/NAME`, or a database if it is `named` elsewhere.
fn service(path: &str, named: Option<String>) -> Result<String, BadUrl> {
    let mut names = path.split('/').filter(|part| !is_database(part)).map(str::to_owned).chain(named);
    match (names.next(), names.next()) {
        (Some(name), None) if !name.is_empty() => Ok(name),
        _ => Err(BadUrl(format!("expected one name of a primary, as in {SENTINEL_EXAMPLE}"))),
    }
}

impl fmt::Display for BusUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for BusUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BusUrl({self})")
    }
}

/// Where one server listens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Address { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}
