//! [`Provider`]: verifies the tokens of an identity provider with its public keys.

use std::sync::Arc;
use std::time::Duration;

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, Header, Validation};
use sync_daemon_engine::access::Granted;
use sync_daemon_store::error::StartError;

use super::key_cache::{KeyCache, Reload};
use super::key_set::PublicKey;
use super::mapping::Mapping;
use super::{AuthOptions, Denied, Signer, ring_backend};

#[derive(Debug)]
pub(super) struct Provider {
    cache: Arc<KeyCache>,
    mapping: Mapping,
    /// The rules for the registered claims.
    validation: Validation,
    leeway: Duration,
}

impl Provider {
    pub(super) fn new(cache: Arc<KeyCache>, options: &AuthOptions) -> Result<Self, StartError> {
        let mut validation = Validation::default();
        validation.required_spec_claims.clear();
        validation.validate_nbf = true;
        // Rounded up to whole seconds. `Granted` applies the exact times, also while a connection lasts.
        validation.leeway = options.clock_leeway.as_secs() + 1;
        if let Some(issuer) = &options.issuer {
            validation.set_issuer(&[issuer]);
            validation.required_spec_claims.insert("iss".to_owned());
        }
        if let Some(audience) = &options.audience {
            validation.set_audience(&[audience]);
            validation.required_spec_claims.insert("aud".to_owned());
        }
        Ok(Provider { cache, mapping: Mapping::new(options)?, validation, leeway: options.clock_leeway })
    }

    pub(super) fn cache(&self) -> &Arc<KeyCache> {
        &self.cache
    }

    /// Verifies a token and returns what it allows. If its key is not known, the provider may have a new one.
    pub(super) async fn check(&self, token: &str) -> Result<Granted, Denied> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| Denied::Unknown)?;
        if !matches!(header.alg, Algorithm::RS256 | Algorithm::ES256 | Algorithm::EdDSA)
            || header.crit.is_some()
        {
            return Err(Denied::Unknown);
        }
        if let Some(result) = self.check_with_known_keys(token, &header) {
            return result;
        }
        let reload = self.cache.reload().await;
        self.check_with_known_keys(token, &header).unwrap_or(Err(match reload {
            Reload::Done => Denied::Unknown,
            Reload::TooSoon => Denied::UnknownKey,
            Reload::Failed => Denied::Unavailable,
        }))
    }

    /// Returns `None` if the token's key is not in the set.
    fn check_with_known_keys(&self, token: &str, header: &Header) -> Option<Result<Granted, Denied>> {
        let keys = self.cache.keys();
        let mut results = keys.iter().filter(|key| key.fits(header)).map(|key| self.verify(token, key));
        let is_named = || keys.iter().any(|key| key.is_named_by(header));
        results
            .find(|result| !matches!(result, Err(Denied::Unknown)))
            .or_else(|| is_named().then_some(Err(Denied::Unknown)))
    }

    fn verify(&self, token: &str, key: &Arc<PublicKey>) -> Result<Granted, Denied> {
        ring_backend::ensure_installed();
        let validation = Validation { algorithms: vec![key.algorithm()], ..self.validation.clone() };
        let decoded = jsonwebtoken::decode(token, key.decoding_key(), &validation);
        let claims = decoded.map_err(|error| self.explain(error.kind()))?.claims;
        let (grant, rights) = self.mapping.apply(&claims)?;
        super::permissions(&grant, rights, self.leeway, Some(Signer::Provider(Arc::clone(key))))
    }

    fn explain(&self, error: &ErrorKind) -> Denied {
        let claim = match error {
            ErrorKind::ExpiredSignature => return Denied::Expired,
            ErrorKind::ImmatureSignature => return Denied::Early,
            ErrorKind::Json(_) => return Denied::Grant,
            ErrorKind::InvalidIssuer => "iss",
            ErrorKind::InvalidAudience => "aud",
            ErrorKind::MissingRequiredClaim(claim) | ErrorKind::InvalidClaimFormat(claim) => claim,
            _ => return Denied::Unknown,
        };
        match claim {
            "iss" => Denied::OtherIssuer,
            "aud" if self.validation.aud.is_none() => Denied::NoAudience,
            "aud" => Denied::OtherAudience,
            _ => Denied::Time,
        }
    }
}
