//! [`Authenticator`]: decides who a client is and what it may do.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crdt::sync::Role;
use futures_util::future::BoxFuture;
use hyper::HeaderMap;
use sync_daemon_engine::access::{Granted, Withdrawable};
use sync_daemon_engine::peers::Peers;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::error::StartError;
use sync_daemon_store::storage::shared::SharedStore;

use super::backend::{Backend, Credentials};
use super::claims::Jwt;
use super::consultation::Consultation;
use super::endpoint::Endpoint;
use super::key_cache::KeyCache;
use super::options::MAX_LEEWAY;
use super::provider::Providers;
use super::revocations::{self, Revocations};
use super::{
    AuthOptions, Denied, Forwarded, Grant, Keys, Question, Rights, SeparateRights, Statement, Verified,
    invalid,
};
use crate::metrics::Instruments;

/// Checks the credentials of clients. Clones share their state.
#[derive(Clone, Debug)]
pub struct Authenticator(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    keys: Option<Keys>,
    providers: Option<Providers>,
    backend: Option<Arc<Backend>>,
    /// Whether the backend is asked about signed tokens too.
    asks_about_signed: bool,
    /// Whether the operator has chosen to serve other machines without authentication.
    no_auth: bool,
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
        let providers = Providers::new(options, authority, data_dir, metrics)?;
        if options.no_auth && (keys.is_some() || providers.is_some() || options.auth_url.is_some()) {
            return Err(invalid("--no-auth", "it contradicts --keys, --issuer, --jwks and --auth-url"));
        }
        if options.ask_backend && (options.auth_url.is_none() || keys.is_none() && providers.is_none()) {
            return Err(invalid(
                "--ask-backend",
                "it needs --auth-url, and one of --keys, --jwks and --issuer",
            ));
        }
        let endpoint = options.auth_url.as_deref().map(|url| Endpoint::new("--auth-url", url, authority));
        let revocations = Revocations::open(data_dir)?;
        let backend = endpoint.transpose()?.map(|endpoint| {
            Arc::new(Backend::new(endpoint, leeway, Arc::clone(revocations.withdrawals()), metrics.clone()))
        });
        let asks_about_signed = options.ask_backend;
        Ok(Authenticator(Arc::new(Inner {
            keys,
            providers,
            backend,
            asks_about_signed,
            no_auth: options.no_auth,
            leeway,
            revocations,
        })))
    }

    fn key_caches(&self) -> impl Iterator<Item = &Arc<KeyCache>> {
        self.0.providers.iter().flat_map(Providers::caches)
    }

    /// Keeps the revocations and the copy of the provider's keys in a shared store, if there is one.
    pub async fn use_store(&self, store: Option<Arc<dyn SharedStore>>) -> Result<(), StartError> {
        let Some(store) = store else { return Ok(()) };
        self.key_caches().for_each(|cache| cache.use_store(Arc::clone(&store)));
        self.0.revocations.use_store(store).await
    }

    /// Starts the tasks that keep the provider's keys and the revocations up to date until the peer stops.
    pub fn start(&self, tasks: &Tasks, peers: &Peers, role: Role) {
        for cache in self.key_caches() {
            tasks.spawn(refresh_keys(Arc::clone(cache)));
        }
        if role == Role::Daemon {
            tasks.spawn(self.revocations().clone().keep_saved());
        }
        if self.uses_tokens(peers) {
            tasks.spawn(revocations::shared::follow(self.revocations().clone()));
        }
    }

    /// Whether this daemon checks tokens, or shows one to its peers.
    pub(crate) fn uses_tokens(&self, peers: &Peers) -> bool {
        self.is_required() || peers.dialer().authorization().is_some()
    }

    /// Whether clients have to authenticate.
    pub fn is_required(&self) -> bool {
        self.0.keys.is_some() || self.0.providers.is_some() || self.has_backend()
    }

    /// Whether the app's backend is asked, so that cookies and tokens of any form may be valid.
    pub fn has_backend(&self) -> bool {
        self.0.backend.is_some()
    }

    /// The users and tokens that are refused even with valid credentials.
    pub fn revocations(&self) -> &Revocations {
        &self.0.revocations
    }

    /// What a [`check`](Self::check) needs of a request. `query` has the parameters that are meant for the app's backend.
    pub fn forwarded(&self, headers: &HeaderMap, query: &str) -> Forwarded {
        if self.has_backend() {
            Forwarded::new(headers, query)
        } else if self.is_required() || self.0.no_auth {
            Forwarded::default()
        } else {
            Forwarded::through_proxies(headers)
        }
    }

    /// Returns the permissions of a client that shows this token in this request. They cover at least
    /// the question. This may wait for the identity provider or the app's backend.
    pub fn check<'a>(
        &'a self,
        token: Option<&'a str>,
        forwarded: &'a Forwarded,
        question: &'a Question,
    ) -> BoxFuture<'a, Result<Granted, Denied>> {
        Box::pin(async move {
            if !self.is_required() {
                return if forwarded.is_remote { Err(Denied::Remote) } else { Ok(Granted::everything()) };
            }
            let token = token.filter(|token| !token.is_empty());
            let granted = self.identify(token, forwarded, question).await?;
            let holder = self.0.revocations.holder(&granted, token);
            if holder.is_withdrawn() {
                return Err(Denied::Revoked);
            }
            Ok(granted.depending_on(holder))
        })
    }

    /// The permissions of a peer that the caller has authenticated itself. Revoking the grant's subject ends them.
    pub fn grant(&self, grant: &Grant) -> Result<Granted, Denied> {
        let statement = Statement {
            grant: grant.clone(),
            separate: SeparateRights::default(),
            rights: Rights::default(),
        };
        let granted = super::permissions(&statement, Duration::ZERO, None)?;
        let holder = self.0.revocations.holder(&granted, None);
        if holder.is_withdrawn() { Err(Denied::Revoked) } else { Ok(granted.depending_on(holder)) }
    }

    /// The [proofs](sync_daemon_engine::access::belonging) for a daemon's probe. There are none if more than the keys could
    /// accept its token.
    pub fn proofs(&self, probe: &str) -> Option<String> {
        self.keys().filter(|_| !self.has_backend())?.proofs(probe)
    }

    pub(super) fn keys(&self) -> Option<&Keys> {
        self.0.keys.as_ref()
    }

    /// The permissions in a token that has a [proof](super::possession) in the place of its signature. If it is revoked,
    /// they have ended already.
    pub(super) fn check_proved(&self, shown: &str, message: &[u8]) -> Result<Granted, Denied> {
        let (keys, token) = self.keys().zip(Jwt::parse(shown)).ok_or(Denied::Unknown)?;
        let granted = keys.verify_proof(&token, message, self.0.leeway)?.granted;
        let holder = self.0.revocations.holder(&granted, Some(shown));
        Ok(granted.depending_on(holder))
    }

    /// A token that a known key has signed is accepted or refused here. Everything else is up to the backend.
    async fn identify(
        &self,
        token: Option<&str>,
        forwarded: &Forwarded,
        question: &Question,
    ) -> Result<Granted, Denied> {
        let verified = match token {
            Some(token) => self.verify(token).await,
            None => Err(Denied::NoToken),
        };
        let Some(backend) = &self.0.backend else { return Ok(verified?.granted) };
        let consult = async |signed: Option<&Verified>| {
            let credentials = Credentials::new(token, forwarded, signed.map(|signed| &signed.claims))?;
            Consultation::begin(backend, &credentials, signed.map(|signed| &signed.granted), question).await
        };
        match verified {
            // The links between daemons must not depend on the backend.
            Ok(signed) if self.0.asks_about_signed && !signed.granted.access().daemon => {
                consult(Some(&signed)).await
            }
            Ok(signed) => Ok(signed.granted),
            // A token of the wrong issuer is more likely a mistake in the settings than one of the backend's own.
            Err(denied @ Denied::UnknownIssuer(_)) => consult(None)
                .await
                .map_err(|refusal| if refusal == Denied::Backend { denied } else { refusal }),
            Err(denied) if denied.is_unsigned() => consult(None).await,
            // The provider may yet turn out to have signed the token, so the client should try again.
            Err(denied) if denied.is_temporary() => consult(None).await.map_err(|_| denied),
            Err(denied) => Err(denied),
        }
    }

    async fn verify(&self, token: &str) -> Result<Verified, Denied> {
        let token = Jwt::parse(token).ok_or(Denied::Unknown)?;
        let by_keys = self.keys().map_or(Err(Denied::Unknown), |keys| keys.verify(&token, self.0.leeway));
        let is_for_keys = self.keys().is_some() && Keys::is_meant_by(&token);
        match (by_keys, &self.0.providers) {
            (Err(Denied::Unknown), Some(providers)) if !is_for_keys => providers.check(&token).await,
            (by_keys, _) => by_keys,
        }
    }
}

async fn refresh_keys(cache: Arc<KeyCache>) {
    loop {
        tokio::time::sleep(cache.refresh().await).await;
    }
}
