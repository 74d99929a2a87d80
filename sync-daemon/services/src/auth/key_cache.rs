//! [`KeyCache`]: the current keys of an identity provider, which it reloads from their file or URL.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use hyper::{HeaderMap, StatusCode};
use serde::{Deserialize, Serialize};
use sync_daemon_engine::access::{fingerprint, short_fingerprint};
use sync_daemon_store::error::StartError;
use sync_daemon_store::platform;
use sync_daemon_store::storage::shared::SharedStore;
use sync_daemon_store::storage::{SideWrite, Space};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::endpoint::{self, Endpoint};
use super::key_set::{self, PublicKey};
use super::{Jwks, discovery, invalid};
use crate::metrics::Instruments;

/// How often a URL is fetched.
const FETCH_EVERY: Duration = Duration::from_secs(60);
/// The minimum time between two fetches, however many tokens name unknown keys. It is also the pause after a failure.
const FETCH_AT_MOST_EVERY: Duration = Duration::from_secs(5);
const FETCH_WITHIN: Duration = Duration::from_secs(4);
/// How often a file is read, and the minimum time between two readings.
const READ_EVERY: Duration = Duration::from_secs(2);
const READ_AT_MOST_EVERY: Duration = Duration::from_millis(100);
/// The file in the data directory, or the side record in a shared store, with the set that was last fetched from `--jwks`.
const COPY_FILE: &str = "jwks-cache.json";
const NO_USABLE_KEY: &str =
    "the set has no RSA key of at least 2048 bits, and no P-256, P-384 or Ed25519 key";

#[derive(Debug)]
pub(super) struct KeyCache {
    source: Source,
    keys: RwLock<Arc<[Arc<PublicKey>]>>,
    /// Locked while the set is being loaded.
    last: Arc<Mutex<LastLoad>>,
    metrics: Arc<Instruments>,
}

#[derive(Debug)]
enum Source {
    File(PathBuf),
    Url {
        /// The URL of the set or, with an issuer, of its OpenID configuration.
        endpoint: Box<Endpoint>,
        issuer: Option<String>,
        /// The name of the copy in the data directory or the shared store.
        copy_name: String,
        copy: OnceLock<CopyPlace>,
    },
}

/// Where the copy of a fetched set is kept.
#[derive(Debug)]
enum CopyPlace {
    File(PathBuf),
    Store(Arc<dyn SharedStore>),
}

#[derive(Debug, Default)]
struct LastLoad {
    ended: Option<Instant>,
    error: Option<String>,
    /// The set that is in use.
    text: Option<String>,
}

/// The result of asking for a reload.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Reload {
    Done,
    /// The set was loaded a moment ago, and was left as it is.
    TooSoon,
    Failed,
}

/// The contents of a copy.
#[derive(Serialize, Deserialize)]
struct SavedSet {
    /// A hash of the URL, so that another provider's keys are not used.
    url: String,
    set: String,
}

impl KeyCache {
    /// Reads a file at once. A URL is fetched later.
    pub(super) fn new(
        jwks: &Jwks,
        authority: Option<&Path>,
        data_dir: Option<&Path>,
        metrics: Arc<Instruments>,
    ) -> Result<Arc<Self>, StartError> {
        let (source, keys, text) = match jwks {
            Jwks::File(path) => {
                let unusable =
                    |cause: &dyn fmt::Display| invalid("--jwks", format!("{}: {cause}", path.display()));
                let text = crdt_input::read_file(path).map_err(|error| unusable(&error))?;
                let keys = key_set::parse(&text).map_err(|error| unusable(&error))?;
                if keys.is_empty() {
                    return Err(unusable(&NO_USABLE_KEY));
                }
                (Source::File(path.clone()), keys, Some(text))
            }
            Jwks::Url(url) => {
                (Source::url(Endpoint::new("--jwks", url, authority)?, None, data_dir), Vec::new(), None)
            }
        };
        Ok(KeyCache::with(source, keys, text, metrics))
    }

    /// The keys that the OpenID configuration of an issuer points to. They are fetched later.
    pub(super) fn of_issuer(
        issuer: &str,
        authority: Option<&Path>,
        data_dir: Option<&Path>,
        metrics: Arc<Instruments>,
    ) -> Result<Arc<Self>, StartError> {
        let source = Source::url(discovery::endpoint(issuer, authority)?, Some(issuer), data_dir);
        Ok(KeyCache::with(source, Vec::new(), None, metrics))
    }

    fn with(
        source: Source,
        keys: Vec<PublicKey>,
        text: Option<String>,
        metrics: Arc<Instruments>,
    ) -> Arc<Self> {
        let keys = RwLock::new(keys.into_iter().map(Arc::new).collect());
        let last = Arc::new(Mutex::new(LastLoad { text, ..LastLoad::default() }));
        Arc::new(KeyCache { source, keys, last, metrics })
    }

    pub(super) fn use_store(&self, store: Arc<dyn SharedStore>) {
        if let Source::Url { copy, .. } = &self.source {
            copy.get_or_init(|| CopyPlace::Store(store));
        }
    }

    pub(super) fn keys(&self) -> Arc<[Arc<PublicKey>]> {
        Arc::clone(&self.keys.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Reloads the set, and returns when to do so again.
    pub(super) async fn refresh(self: &Arc<Self>) -> Duration {
        match (self.reload().await, &self.source) {
            (_, Source::File(_)) => READ_EVERY,
            (Reload::Failed, Source::Url { .. }) => FETCH_AT_MOST_EVERY,
            (_, Source::Url { .. }) => FETCH_EVERY,
        }
    }

    /// Loads the set again, unless that was done a moment ago. Concurrent callers share one attempt.
    pub(super) async fn reload(self: &Arc<Self>) -> Reload {
        let asked = Instant::now();
        let mut last = Arc::clone(&self.last).lock_owned().await;
        let pause =
            if matches!(self.source, Source::File(_)) { READ_AT_MOST_EVERY } else { FETCH_AT_MOST_EVERY };
        match last.ended {
            Some(ended) if asked < ended + pause && last.error.is_some() => return Reload::Failed,
            Some(ended) if asked < ended => return Reload::Done,
            Some(ended) if asked < ended + pause => return Reload::TooSoon,
            _ => {}
        }
        // In a task of its own, so that a client cannot cancel the attempt by disconnecting.
        let cache = Arc::clone(self);
        tokio::spawn(async move { cache.load(&mut last).await }).await.unwrap_or(Reload::Failed)
    }

    async fn load(&self, last: &mut LastLoad) -> Reload {
        let loaded = self.source.read().await.and_then(|text| self.adopt(text, last));
        let (jwks, previous_error) = (&self.source, last.error.take());
        match loaded {
            Ok(true) => self.source.save_copy(last.text.clone().unwrap_or_default()).await,
            Ok(false) if previous_error.is_some() => tracing::info!(%jwks, "the key set is available again"),
            Ok(false) => {}
            Err(error) => {
                self.metrics.identity_failed("jwks");
                if last.text.is_none()
                    && let Some(text) = self.source.read_copy().await
                {
                    let _ = self.adopt(text, last); // a damaged copy is as good as none
                }
                if previous_error.as_ref() != Some(&error) {
                    let keys = self.keys().len();
                    tracing::warn!(%jwks, error, keys, "cannot load the key set; keeping the keys that are known");
                }
                last.error = Some(error);
            }
        }
        last.ended = Some(Instant::now());
        if last.error.is_some() { Reload::Failed } else { Reload::Done }
    }

    /// Puts a set into use, and returns whether it differs from the last one.
    fn adopt(&self, text: String, last: &mut LastLoad) -> Result<bool, String> {
        if last.text.as_ref() == Some(&text) {
            return Ok(false);
        }
        let old = self.keys();
        // Connections refer to the old instance of a key.
        let reuse =
            |key| old.iter().find(|old| old.is_same_as(&key)).cloned().unwrap_or_else(|| Arc::new(key));
        let new: Arc<[_]> = key_set::parse(&text)?.into_iter().map(reuse).collect();
        *self.keys.write().unwrap_or_else(PoisonError::into_inner) = Arc::clone(&new);
        let removed = Vec::from_iter(old.iter().filter(|old| !new.iter().any(|key| Arc::ptr_eq(key, old))));
        removed.iter().for_each(|key| key.mark_removed());
        let (jwks, keys, removed) = (&self.source, new.len(), removed.len());
        if keys == 0 {
            tracing::warn!(%jwks, removed, "{NO_USABLE_KEY}; refusing all tokens of the provider");
        } else if removed > 0 || keys != old.len() {
            tracing::info!(%jwks, keys, removed, "loaded the key set");
        }
        last.text = Some(text);
        Ok(true)
    }
}

impl Source {
    fn url(endpoint: Endpoint, issuer: Option<&str>, data_dir: Option<&Path>) -> Source {
        let copy_name = issuer.map_or_else(
            || COPY_FILE.to_owned(),
            |issuer| format!("jwks-cache-{}.json", short_fingerprint(issuer)),
        );
        let copy = data_dir.map(|dir| CopyPlace::File(dir.join(&copy_name)));
        Source::Url {
            endpoint: Box::new(endpoint),
            issuer: issuer.map(str::to_owned),
            copy_name,
            copy: copy.map_or_else(OnceLock::new, OnceLock::from),
        }
    }

    async fn read(&self) -> Result<String, String> {
        let deadline = Instant::now() + FETCH_WITHIN;
        match self {
            Source::File(path) => read_file(path).await,
            Source::Url { endpoint, issuer: None, .. } => fetch(endpoint, deadline).await,
            Source::Url { endpoint, issuer: Some(issuer), .. } => {
                let url = discovery::key_set_url(&fetch(endpoint, deadline).await?, issuer)?;
                let key_set = endpoint.at(&url).map_err(|cause| format!("jwks_uri is invalid: {cause}"))?;
                fetch(&key_set, deadline).await.map_err(|cause| format!("{key_set}: {cause}"))
            }
        }
    }

    /// Keeps a fetched set for a restart during an outage of the provider.
    async fn save_copy(&self, set: String) {
        let Source::Url { endpoint, copy_name, copy, .. } = self else { return };
        let saved = SavedSet { url: fingerprint(&endpoint.url().to_string()), set };
        let bytes = serde_json::to_vec(&saved).unwrap_or_default();
        let path = match copy.get() {
            Some(CopyPlace::File(path)) => path.clone(),
            Some(CopyPlace::Store(store)) => {
                return store.side_queue(vec![SideWrite::Put(Space::Auth, copy_name.as_str().into(), bytes)]);
            }
            None => return,
        };
        if let Ok(Err(error)) =
            tokio::task::spawn_blocking(move || platform::fs::replace(&path, &bytes)).await
        {
            tracing::warn!(%error, "cannot save a copy of the key set in the data directory");
        }
    }

    async fn read_copy(&self) -> Option<String> {
        let Source::Url { endpoint, copy_name, copy, .. } = self else { return None };
        let bytes = match copy.get()? {
            CopyPlace::File(path) => read_file(path).await.ok()?.into_bytes(),
            CopyPlace::Store(store) => store.side_get(Space::Auth, copy_name.as_bytes()).await.ok()??,
        };
        let saved: SavedSet = serde_json::from_slice(&bytes).ok()?;
        (saved.url == fingerprint(&endpoint.url().to_string())).then_some(saved.set)
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::File(path) => path.display().fmt(f),
            Source::Url { endpoint, .. } => endpoint.fmt(f),
        }
    }
}

async fn fetch(endpoint: &Endpoint, deadline: Instant) -> Result<String, String> {
    match endpoint.get(HeaderMap::new(), deadline.saturating_duration_since(Instant::now())).await? {
        (StatusCode::OK, body) => Ok(crdt_input::decode_lossy(&body).into_owned()),
        (status, _) => Err(endpoint::unexpected(status)),
    }
}

async fn read_file(path: &Path) -> Result<String, String> {
    let path = path.to_owned();
    let read = tokio::task::spawn_blocking(move || crdt_input::read_file(&path)).await;
    read.unwrap_or_else(|error| Err(error.into())).map_err(|error| error.to_string())
}
