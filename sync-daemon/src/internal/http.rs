//! What the program needs to reach a daemon over HTTP, and to check its settings before it starts one.

use sync_daemon_engine::net::address::Target;
use sync_daemon_engine::net::tls;
use sync_daemon_store::error::StartError;

use crate::config::PeerConfig;
pub use sync_daemon_server::describe_routes as routes;
pub use sync_daemon_server::{check_host, check_origin};
pub use sync_daemon_services::http_client::requests::{
    Answer, Connection, Problem, ask, encode_percent, get, post_json, send_json, stream,
};

/// Checks that an address has a form that peers and [`ask`] accept.
///
/// # Errors
/// [`StartError::Address`] if it does not.
pub fn check_address(address: &str) -> Result<(), StartError> {
    Target::parse(address).map(drop)
}

/// Checks that the certificate and the certificate authorities of a configuration can be loaded.
///
/// # Errors
/// The error that starting with them would have.
pub fn check_certificates(config: &PeerConfig) -> Result<(), StartError> {
    config.tls.clone().map(tls::Identity::load).transpose()?;
    config
        .credentials
        .authority
        .as_deref()
        .map(|authority| tls::client_config(Some(authority)))
        .transpose()
        .map(drop)
}

/// A daemon's address for messages: `host:port` and the path prefix, without the query, which may hold a token.
///
/// # Errors
/// As [`check_address`].
pub fn display_address(address: &str) -> Result<String, StartError> {
    Ok(Target::parse(address)?.display())
}
