//! [`ClientConfig`]: the settings of a client.

use std::path::PathBuf;
use std::time::Duration;

use crdt::sync::{Interest, Role};
use sync_daemon_engine::dial::Credentials;
use sync_daemon_engine::engine::Settings;
use sync_daemon_engine::net::tls::Authorities;

/// The settings of a [`Client`](crate::Client).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClientConfig {
    /// The name under which daemons list this client.
    pub name: String,
    /// The addresses of the daemons to sync with, such as `wss://sync.example`.
    pub daemons: Vec<String>,
    /// Keeps a link to only one of the [`daemons`](Self::daemons), and moves to the next when that fails or does not answer. The first is tried
    /// first. They should carry the same documents, since what one does not carry counts as not carried.
    pub failover: bool,
    /// The documents to sync. [`subscribe`](crate::Documents::subscribe) adds more.
    pub interest: Interest,
    /// Whose local data this is. By default, it is the `sub` claim of the token. Each user has a part of the data directory that no
    /// other can open. Set this if tokens are opaque, or if the app starts before it has one. An app without users leaves it out.
    pub user: Option<String>,
    /// The access token, and further certificates to trust.
    pub credentials: Credentials,
    /// Certificates to trust, in PEM format, for an app that has them as a resource and not as a file. Each is that of a private
    /// authority, or a daemon's self-signed one.
    ///
    /// The authorities of the machine are always trusted. If none are found, as on a phone, Mozilla's list takes their place.
    pub authority_pem: Option<Vec<u8>>,
    /// Where documents are saved. Without one, edits that no daemon has yet are lost when the app ends.
    pub data_dir: Option<PathBuf>,
    /// The memory for documents, beyond which they are read from the data directory again. The default is 256 MiB.
    pub cache_bytes: usize,
    /// How many daemons there are, for the [write concerns](crate::WriteConcern) `Majority` and `All`.
    pub cluster_size: Option<usize>,
    /// The longest pause between two attempts to reach a daemon.
    pub dial_backoff_max: Duration,
}

impl ClientConfig {
    /// A client that syncs these documents with one daemon, and keeps them in memory.
    pub fn new(name: &str, daemon: &str, interest: Interest) -> Self {
        ClientConfig {
            name: name.to_owned(),
            daemons: vec![daemon.to_owned()],
            failover: false,
            interest,
            user: None,
            credentials: Credentials::default(),
            authority_pem: None,
            data_dir: None,
            cache_bytes: Settings::CACHE_BYTES,
            cluster_size: None,
            dial_backoff_max: Settings::DIAL_BACKOFF_MAX,
        }
    }

    /// The tokens that daemons will get, also those in the query of an address.
    pub(crate) fn tokens(&self) -> Vec<String> {
        let parameters = self.daemons.iter().flat_map(|address| address.trim().split(['?', '&', '#']));
        let in_addresses = parameters.filter_map(|it| it.strip_prefix("access_token=")).map(str::to_owned);
        let all = self.credentials.access_token.iter().map(ToString::to_string).chain(in_addresses);
        all.filter(|token| !token.is_empty()).collect()
    }

    pub(crate) fn into_settings(self) -> Settings {
        Settings {
            peers: self.daemons,
            failover: self.failover,
            credentials: self.credentials,
            authorities: Authorities { pem: self.authority_pem, fallback: webpki_roots::TLS_SERVER_ROOTS },
            data_dir: self.data_dir,
            cache_bytes: self.cache_bytes,
            cluster_size: self.cluster_size,
            dial_backoff_max: self.dial_backoff_max,
            ..Settings::new(&self.name, Role::Client, self.interest)
        }
    }
}
