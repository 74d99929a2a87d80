//! [`Endpoint`]: one of the servers that a database URL names.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use tokio_postgres::Config;
use tokio_postgres::config::{SslMode, SslNegotiation};

use super::parameters::Parameters;
use super::passfile;
use crate::url::{self, Url};

const DEFAULT_PORT: u16 = 5432;

#[derive(Clone, Debug)]
pub(in crate::database) struct Endpoint {
    name: String,
    config: Config,
    /// The host and the port as the password file has them.
    known_as: [String; 2],
    passfile: Option<PathBuf>,
}

impl Endpoint {
    /// A host that starts with a slash is the folder of a Unix socket, and an empty one is the usual such folder.
    /// With an `address`, the host is only a name for certificates and passwords.
    fn new(
        common: &Config,
        host: &str,
        address: Option<IpAddr>,
        port: u16,
        passfile: Option<PathBuf>,
    ) -> Self {
        let host = match address {
            Some(address) if host.is_empty() || host.starts_with('/') => address.to_string(),
            _ if host.is_empty() => default_host().to_owned(),
            _ => host.to_owned(),
        };
        let mut config = common.clone();
        config.host(&host).port(port);
        if let Some(address) = address {
            config.hostaddr(address);
        } else if host.starts_with('/') {
            config.ssl_mode(SslMode::Disable).ssl_negotiation(SslNegotiation::Postgres);
        }
        let name = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let known_as = [if host == default_host() { "localhost".to_owned() } else { host }, port.to_string()];
        Endpoint { name, config, known_as, passfile }
    }

    /// The host and the port, for messages.
    pub(in crate::database) fn name(&self) -> &str {
        &self.name
    }

    /// How to connect now. The password file is read each time, so that a password can change while the daemon runs.
    pub(in crate::database) fn config(&self) -> Config {
        let mut config = self.config.clone();
        if let Some(file) = self.passfile.as_ref().filter(|_| config.get_password().is_none()) {
            let user =
                config.get_user().map_or_else(|| whoami::username().unwrap_or_default(), str::to_owned);
            let [host, port] = &self.known_as;
            if let Some(password) =
                passfile::find(file, [host, port, config.get_dbname().unwrap_or(&user), &user])
            {
                config.password(password);
            }
        }
        config
    }
}

fn default_host() -> &'static str {
    const DEBIAN_SOCKETS: &str = "/var/run/postgresql";
    if !cfg!(unix) {
        "localhost"
    } else if Path::new(DEBIAN_SOCKETS).is_dir() {
        DEBIAN_SOCKETS
    } else {
        "/tmp"
    }
}

/// The servers to try, in order. `common` has the settings that they share.
pub(super) fn all(url: &Url, given: &mut Parameters, common: &Config) -> Result<Vec<Endpoint>, String> {
    let mut hosts = list(given, "host", url.hosts.iter().map(|(host, _)| host.clone()));
    let written_ports =
        url.hosts.iter().map(|(_, port)| port.map(|port| port.to_string()).unwrap_or_default());
    let ports = list(given, "port", written_ports);
    let addresses = list(given, "hostaddr", std::iter::empty());
    if hosts.is_empty() {
        hosts = vec![String::new(); addresses.len().max(1)];
    }
    if ports.len() > 1 && ports.len() != hosts.len() {
        return Err(format!("{} must have one entry, or one for each host", given.label("port")));
    }
    if !addresses.is_empty() && addresses.len() != hosts.len() {
        return Err(format!("{} must have one entry for each host", given.label("hostaddr")));
    }
    let passfile = given.take(&["passfile"]).map(PathBuf::from).or_else(|| given.default_passfile());
    let endpoint = |(index, host): (usize, &String)| -> Result<Endpoint, String> {
        let port = ports.get(index).or(ports.first()).filter(|port| !port.is_empty());
        let port = port.map_or(Ok(DEFAULT_PORT), |port| url::port(port));
        let port = port.map_err(|_| format!("{} must be from 1 to 65535", given.label("port")))?;
        let address =
            addresses.get(index).filter(|it| !it.is_empty()).map(|it| it.parse::<IpAddr>()).transpose();
        let address = address.map_err(|_| format!("{} must be an IP address", given.label("hostaddr")))?;
        Ok(Endpoint::new(common, host, address, port, passfile.clone()))
    };
    hosts.iter().enumerate().map(endpoint).collect()
}

/// Takes a parameter with an entry for each host. It overrides what is `written` before the path of the URL, which
/// overrides its variable.
fn list(given: &mut Parameters, name: &str, written: impl Iterator<Item = String>) -> Vec<String> {
    let written = Some(Vec::from_iter(written)).filter(|entries| entries.iter().any(|it| !it.is_empty()));
    let listed = given.take(&[name]).map(|text| text.split(',').map(|it| it.trim().to_owned()).collect());
    if given.is_from_variable(name) { written.or(listed) } else { listed.or(written) }.unwrap_or_default()
}
