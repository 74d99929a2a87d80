//! [`Authenticator`]: decides who a client is and what it may do.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crdt::sync::Role;
use hyper::HeaderMap;
use sync_daemon_engine::access::{Granted, Withdrawable};
use sync_daemon_engine::peers::Peers;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::error::StartError;
use sync_daemon_store::storage::shared::SharedStore;

use super::backend::{self, Backend};
use super::endpoint::Endpoint;
use super::key_cache::KeyCache;
use super::options::MAX_LEEWAY;
use super::provider::Provider;
use super::revocations::{self, Revocations};
use super::{AuthOptions, Denied, Keys, invalid};
use crate::metrics::Instruments;

/// Checks the credentials of clients. Clones share their state.
#[derive(Clone, Debug)]
pub struct Authenticator(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    keys: Option<Keys>,
    provider: Option<Provider>,
    backend: Option<Backend>,
    leeway: Duration,
    revocations: Revocations,
}

impl Authenticator {
    /// Reads the files that the settings name. This changes nothing and contacts nobody.
    pub fn new(
        keys: Option<Keys>,
        options: &AuthOptions,
        authority: Option<&Path>,
        data_dir: Option<&Path>,
        metrics: &Arc<Instruments>,
    ) -> Result<Self, StartError> {
        let leeway = options.clock_leeway;
        if leeway > MAX_LEEWAY {
            return Err(invalid("--clock-leeway", "it can be at most one hour"));
        }
        let provider =
            |jwks| Provider::new(KeyCache::new(jwks, authority, data_dir, metrics.clone())?, options);
        let endpoint = options.auth_url.as_deref().map(|url| Endpoint::new("--auth-url", url, authority));
        Ok(Authenticator(Arc::new(Inner {
            keys,
            provider: options.jwks.as_ref().map(provider).transpose()?,
            backend: endpoint.transpose()?.map(|endpoint| Backend::new(endpoint, leeway, metrics.clone())),
            leeway,
            revocations: Revocations::open(data_dir)?,
        })))
    }

    /// Keeps the revocations and the copy of the provider's keys in a shared store, if there is one.
    pub async fn use_store(&self, store: Option<Arc<dyn SharedStore>>) -> Result<(), StartError> {
        let Some(store) = store else { return Ok(()) };
        self.0.provider.iter().for_each(|provider| provider.cache().use_store(Arc::clone(&store)));
        self.0.revocations.use_store(store).await
    }

    /// Starts the tasks that keep the provider's keys and the revocations up to date until the peer stops.
    pub fn start(&self, tasks: &Tasks, peers: &Peers, role: Role) {
        if let Some(provider) = &self.0.provider {
            tasks.spawn(refresh_keys(Arc::clone(provider.cache())));
        }
        if role == Role::Daemon {
            tasks.spawn(revocations::exchange::run(
                self.revocations().clone(),
                peers.clone(),
                self.is_required(),
            ));
        }
        if revocations::exchange::uses_tokens(peers, self.is_required()) {
            tasks.spawn(revocations::shared::follow(self.revocations().clone()));
        }
    }

    /// Whether clients have to authenticate.
    pub fn is_required(&self) -> bool {
        self.0.keys.is_some() || self.0.provider.is_some() || self.has_backend()
    }

    /// Whether the app's backend is asked, so that cookies and tokens of any form may be valid.
    pub fn has_backend(&self) -> bool {
        self.0.backend.is_some()
    }

    pub fn revocations(&self) -> &Revocations {
        &self.0.revocations
    }

    /// The headers of a request that a later [`check`](Self::check) needs.
    pub fn relevant_headers(&self, headers: &HeaderMap) -> HeaderMap {
        if self.has_backend() { backend::forwarded(headers) } else { HeaderMap::new() }
    }

    /// Returns the permissions of a client that shows this token and these request headers. This may wait for the identity
    /// provider or the app's backend.
    pub async fn check(&self, token: Option<&str>, headers: &HeaderMap) -> Result<Granted, Denied> {
        if !self.is_required() {
            return Ok(Granted::everything());
        }
        let token = token.filter(|token| !token.is_empty());
        let granted = self.identify(token, headers).await?;
        let holder = self.0.revocations.holder(granted.subject().map(|subject| &**subject), token);
        if holder.is_withdrawn() {
            return Err(Denied::Revoked);
        }
        Ok(granted.depending_on(holder))
    }

    /// A token that a known key has signed is decided here, even if it is refused. Everything else is up to the backend.
    async fn identify(&self, token: Option<&str>, headers: &HeaderMap) -> Result<Granted, Denied> {
        let verified = match token {
            Some(token) => self.verify(token).await,
            None => Err(Denied::NoToken),
        };
        match (&self.0.backend, verified) {
            (Some(backend), Err(Denied::NoToken | Denied::Unknown)) => backend.check(token, headers).await,
            // The provider may yet turn out to have signed the token, so the client should try again.
            (Some(backend), Err(denied @ (Denied::UnknownKey | Denied::Unavailable))) => {
                backend.check(token, headers).await.map_err(|_| denied)
            }
            (_, verified) => verified,
        }
    }

    async fn verify(&self, token: &str) -> Result<Granted, Denied> {
        let by_keys =
            self.0.keys.as_ref().map_or(Err(Denied::Unknown), |keys| keys.verify(token, self.0.leeway));
        match (by_keys, &self.0.provider) {
            (Err(Denied::Unknown), Some(provider)) => provider.check(token).await,
            (by_keys, _) => by_keys,
        }
    }
}

async fn refresh_keys(cache: Arc<KeyCache>) {
    loop {
        tokio::time::sleep(cache.refresh().await).await;
    }
}
