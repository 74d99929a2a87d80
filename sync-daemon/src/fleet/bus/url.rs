//! [`BusUrl`]: where the bus is, and how to log in.

use std::fmt;
use std::str::FromStr;

use crate::fleet::BadUrl;
use crate::fleet::url::{self, Url};

const SCHEMES: [&str; 4] = ["redis", "rediss", "valkey", "valkeys"];
const EXAMPLE: &str = "redis://USER:PASSWORD@HOST:PORT";
const DEFAULT_PORT: u16 = 6379;

/// The address of a Redis or Valkey server, or of one or more nodes of a cluster. It prints without its password.
///
/// The schemes `rediss` and `valkeys` use TLS. A database number has no effect, because channels belong to no database.
///
/// ```
/// let url: sync_daemon::fleet::BusUrl = "rediss://sync:secret@one.example,two.example:6380".parse()?;
/// assert_eq!(url.to_string(), "rediss://sync:***@one.example,two.example:6380");
/// # Ok::<(), sync_daemon::fleet::BadUrl>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct BusUrl(Url);

impl BusUrl {
    pub(super) fn uses_tls(&self) -> bool {
        matches!(self.0.scheme.as_str(), "rediss" | "valkeys")
    }

    /// The user, unless it is the default one, and the password.
    pub(super) fn login(&self) -> Option<(Option<&str>, &[u8])> {
        Some((self.0.user.as_deref(), self.0.password.as_deref()?))
    }

    pub(super) fn seeds(&self) -> Vec<Address> {
        let address = |(host, port): &(String, Option<u16>)| Address {
            host: host.clone(),
            port: port.unwrap_or(DEFAULT_PORT),
        };
        self.0.hosts.iter().map(address).collect()
    }
}

impl FromStr for BusUrl {
    type Err = BadUrl;

    fn from_str(text: &str) -> Result<Self, BadUrl> {
        if SCHEMES.iter().any(|scheme| text.replace(' ', "").contains(&format!(",{scheme}://"))) {
            return Err(BadUrl("list the nodes of a cluster in one URL: redis://HOST:PORT,HOST:PORT".into()));
        }
        let mut url = Url::parse(text, &SCHEMES, EXAMPLE)?;
        for (name, value) in std::mem::take(&mut url.parameters) {
            match (name.as_str(), value.to_ascii_lowercase().as_str()) {
                ("addr", _) => url.hosts.push(url::host(&value)?),
                ("ssl" | "tls", "true") => url.scheme = "rediss".to_owned(),
                // These are options of other clients, which change nothing here.
                ("db" | "family" | "protocol", _) | ("ssl_cert_reqs", "required" | "cert_required") => {}
                _ => return Err(BadUrl(format!("the parameter {name} is not supported"))),
            }
        }
        if url.hosts.is_empty() || url.hosts.iter().any(|(host, _)| host.is_empty()) {
            return Err(BadUrl(format!("the host is missing; expected a URL such as {EXAMPLE}")));
        }
        if !url.path.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(BadUrl("only a database number may follow the host".into()));
        }
        // redis-cli reads `redis://WORD@HOST` as a password, so the word must not be printed.
        if url.password.is_none() {
            url.password = url.user.take().filter(|user| user != "default").map(String::into_bytes);
        }
        Ok(BusUrl(url))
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
