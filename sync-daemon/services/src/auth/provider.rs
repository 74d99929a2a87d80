//! [`Providers`]: verifies the tokens of identity providers with their public keys.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use jsonwebtoken::AlgorithmFamily;
use serde_json::Value;
use sync_daemon_store::error::StartError;
use sync_daemon_store::throttle::warn_throttled;

use super::claims::{Claims, Jwt};
use super::conditions::Conditions;
use super::denied::Received;
use super::key_cache::{KeyCache, Reload};
use super::key_set::PublicKey;
use super::mapping::Mapping;
use super::{AuthOptions, Denied, Signer, Verified};
use crate::metrics::Instruments;

#[derive(Debug)]
pub(super) struct Providers {
    all: Vec<Provider>,
    conditions: Conditions,
    mapping: Mapping,
    leeway: Duration,
}

/// A key set, and the issuers whose tokens it signs.
#[derive(Debug)]
struct Provider {
    cache: Arc<KeyCache>,
    /// If there are none, `iss` is not checked.
    issuers: Vec<String>,
    /// What is put before its subjects, since two providers may use the same one for different people.
    subject_prefix: Option<String>,
}

impl Providers {
    /// Returns `None` if the options name no provider.
    pub(super) fn new(
        options: &AuthOptions,
        authority: Option<&Path>,
        data_dir: Option<&Path>,
        metrics: &Arc<Instruments>,
    ) -> Result<Option<Self>, StartError> {
        let issuers = options.issuers();
        let mut all = Vec::new();
        if let Some(jwks) = &options.jwks {
            let cache = KeyCache::new(jwks, authority, data_dir, metrics.clone())?;
            all.push(Provider { cache, issuers, subject_prefix: None });
        } else {
            for issuer in issuers {
                let cache = KeyCache::of_issuer(&issuer, authority, data_dir, metrics.clone())?;
                let subject_prefix = (!all.is_empty()).then(|| format!("{issuer}|"));
                all.push(Provider { cache, issuers: vec![issuer], subject_prefix });
            }
        }
        if all.is_empty() {
            return Ok(None);
        }
        Ok(Some(Providers {
            all,
            conditions: Conditions::new(options)?,
            mapping: Mapping::new(options)?,
            leeway: options.clock_leeway,
        }))
    }

    pub(super) fn caches(&self) -> impl Iterator<Item = &Arc<KeyCache>> {
        self.all.iter().map(|provider| &provider.cache)
    }

    /// Verifies a token and returns what it allows.
    pub(super) async fn check(&self, token: &Jwt<'_>) -> Result<Verified, Denied> {
        if token.algorithm().is_none_or(|algorithm| algorithm.family() == AlgorithmFamily::Hmac) {
            return Err(Denied::Algorithm(Received::of(token.header("alg"))));
        }
        let mut claims = token.claims().map_err(|_| Denied::Unknown)?;
        let has_issued = |it: &&Provider| it.issuers.is_empty() || claims.names_any("iss", &it.issuers);
        let Some(provider) = self.all.iter().find(has_issued) else {
            let is_signed = self.all.iter().any(|provider| provider.known_signer(token).is_some());
            let issuer = Received::of(claims.get("iss"));
            return Err(if is_signed { Denied::OtherIssuer(issuer) } else { Denied::UnknownIssuer(issuer) });
        };
        let key = provider.signer(token).await?;
        token.check_purpose(&claims)?;
        self.conditions.check(&claims)?;
        warn_of_overage(&claims);
        self.qualify_subject(provider, &mut claims)?;
        let granted =
            super::permissions(&self.mapping.apply(&claims)?, self.leeway, Some(Signer::Provider(key)))?;
        Ok(Verified { granted, claims })
    }

    /// Keeps the users of different providers apart.
    fn qualify_subject(&self, provider: &Provider, claims: &mut Claims) -> Result<(), Denied> {
        let Some(subject) = claims.get("sub").and_then(Value::as_str).filter(|subject| !subject.is_empty())
        else {
            return Ok(());
        };
        let mut prefixes = self.all.iter().filter_map(|other| other.subject_prefix.as_ref());
        if let Some(prefix) = &provider.subject_prefix {
            claims.set("sub", format!("{prefix}{subject}").into());
        } else if prefixes.any(|prefix| subject.starts_with(prefix)) {
            return Err(Denied::claims("its subject names a user of another issuer"));
        }
        Ok(())
    }
}

impl Provider {
    /// The key that has signed a token. If that is not known, the provider may have a new one.
    async fn signer(&self, token: &Jwt<'_>) -> Result<Arc<PublicKey>, Denied> {
        let is_named = || self.cache.keys().iter().any(|key| key.is_named_by(token));
        if let Some(key) = self.known_signer(token) {
            return Ok(key);
        } else if is_named() {
            return Err(Denied::Unknown);
        }
        let reload = self.cache.reload().await;
        self.known_signer(token).ok_or_else(|| match reload {
            Reload::TooSoon if !is_named() => Denied::UnknownKey(Received::of(token.header("kid"))),
            Reload::Failed if !is_named() => Denied::Unavailable,
            _ => Denied::Unknown,
        })
    }

    fn known_signer(&self, token: &Jwt<'_>) -> Option<Arc<PublicKey>> {
        self.cache.keys().iter().find(|key| key.has_signed(token)).cloned()
    }
}

/// Entra ID leaves out the groups of a user who has too many, who then silently lacks what `{groups}` would grant.
fn warn_of_overage(claims: &Claims) {
    for claim in ["_claim_names", "hasgroups"] {
        if claims.get(claim).is_some() {
            warn_throttled!(
                claim,
                user = claims.get("sub").and_then(|subject| subject.as_str()),
                "a token has an overage claim instead of its groups; have the provider send only the groups of this app"
            );
        }
    }
}
