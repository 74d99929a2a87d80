//! Finds the key set of an issuer through its OpenID configuration (OpenID Connect Discovery 1.0, section 4).

use std::path::Path;

use serde_json::Value;
use sync_daemon_store::error::StartError;

use super::denied::Received;
use super::endpoint::Endpoint;
use super::invalid;

/// The address of an issuer's configuration.
pub(super) fn endpoint(issuer: &str, authority: Option<&Path>) -> Result<Endpoint, StartError> {
    if !issuer.contains("://") || issuer.contains(['?', '#']) {
        return Err(invalid(
            "--issuer",
            "without --jwks it must be the provider's URL, with no query or fragment",
        ));
    } else if issuer.contains("/.well-known/") {
        return Err(invalid(
            "--issuer",
            "give the value of the iss claim, without /.well-known/ and what follows it",
        ));
    }
    let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    Endpoint::new("--issuer", &url, authority)
}

/// The URL of the key set in a configuration, if that is the configuration of this issuer.
pub(super) fn key_set_url(configuration: &str, issuer: &str) -> Result<String, String> {
    let configuration: Value = serde_json::from_str(configuration)
        .map_err(|error| format!("the OpenID configuration is not JSON ({error})"))?;
    let named = configuration.get("issuer");
    if named.is_none_or(|named| named != issuer) {
        let named = Received::of(named);
        return Err(format!(
            "the issuer in the OpenID configuration is {named}; --issuer must be exactly that"
        ));
    }
    let url = configuration.get("jwks_uri").and_then(Value::as_str);
    let url = url.ok_or("the OpenID configuration has no jwks_uri")?;
    let is_secure = |url: &str| url.get(..6).is_some_and(|scheme| scheme.eq_ignore_ascii_case("https:"));
    if is_secure(issuer) && !is_secure(url) {
        return Err("the issuer uses HTTPS, but its jwks_uri does not".to_owned());
    }
    Ok(url.to_owned())
}
