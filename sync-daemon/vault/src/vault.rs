//! [`Vault`]: how one starts, syncs and stops. Its other methods are in the modules of this one.

mod attachments;
mod documents;
mod log_out;
mod members;
mod presence;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Interest, Role};
use crdt_vault::{Access, CarrierId, Fault, Invitation, Keyring, Phrase, Presences, VaultError, VaultId};
use sync_daemon_client::{AccessToken, LocalData, PeerStatus, Phase, StartError, UserError};
use sync_daemon_engine::engine::{Engine, Settings};
use sync_daemon_store::backoff::Backoff;
use sync_daemon_store::platform::wall_clock_ms;
use tokio::sync::{Mutex, broadcast, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

use crate::bridge::Bridge;
use crate::carriers::{Carriers, random};
use crate::config::VaultConfig;
use crate::error::Error;
use crate::event::{Event, Problem};
use crate::membership::Membership;
use crate::saved::{Saved, is_ours};
pub use attachments::Attachment;

const EVENT_BUFFER: usize = 4_096;
/// The pauses between the looks of a call that waits.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// Documents that only the devices of the members can read or write. Cloning is cheap, and the vault stops when the
/// last clone is dropped. Call [`shutdown`](Self::shutdown) to also wait until all edits are on disk.
#[derive(Clone)]
pub struct Vault(Arc<Inner>);

struct Inner {
    /// The store of the documents. It has no peers.
    plain: Arc<Engine>,
    carriers: Carriers,
    bridge: Arc<Mutex<Bridge>>,
    worker: JoinHandle<()>,
    keyring: watch::Receiver<Arc<Keyring>>,
    events: broadcast::Sender<Event>,
    presences: Mutex<SortedMap<CarrierId, Presences>>,
    invitation_lifetime: Duration,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.worker.abort();
    }
}

impl fmt::Debug for Vault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Vault").field("id", &self.id()).finish_non_exhaustive()
    }
}

impl Vault {
    /// Creates a vault, also offline. `name` is what other members see of its owner. Show the phrase to the user: it is
    /// not stored, and nothing else recovers the vault once all devices are lost.
    ///
    /// # Errors
    /// [`Error::Occupied`], and those of the data directory.
    pub async fn create(config: VaultConfig, name: &str) -> Result<(Vault, Phrase), Error> {
        let (config, local) = of_user(config).await?;
        let (keyring, phrase) = Keyring::create(name, &mut random)?;
        saved_device(&config, keyring.vault()).await?;
        let carriers = Carriers::start(&config, local, keyring.vault()).await?;
        Ok((Vault::start(&config, carriers, keyring).await?, phrase))
    }

    /// Opens the user's vault in the data directory, without waiting for a daemon.
    ///
    /// # Errors
    /// [`Error::NoVault`], [`Error::KeyMissing`], and those of the data directory.
    pub async fn open(config: VaultConfig) -> Result<Vault, Error> {
        let (config, local) = of_user(config).await?;
        let keyring = Saved::new(&config.data_dir).device(None).await?.ok_or(Error::NoVault)?;
        Vault::start(&config, Carriers::start(&config, local, keyring.vault()).await?, keyring).await
    }

    /// Asks to join a vault, also offline. Call [`wait_admitted`](Self::wait_admitted) next. Joining again with the same
    /// invitation opens the vault.
    ///
    /// # Errors
    /// [`Error::Occupied`] if the directory has another vault. [`Error::AlreadyMember`] if it has a member's device,
    /// which takes a daemon to find out.
    pub async fn join(config: VaultConfig, invitation: &Invitation) -> Result<Vault, Error> {
        let (config, local) = of_user(config).await?;
        let old = saved_device(&config, invitation.vault()).await?;
        let carriers = Carriers::start(&config, local, invitation.vault()).await?;
        let mut keyring = Keyring::join(invitation, &mut random);
        match old {
            Some(old) if old.has_used(invitation) => keyring = old,
            Some(mut old) => {
                if old.role().is_ok() {
                    old.add_records(download_records(&carriers).await?.iter().map(Vec::as_slice));
                }
                if old.role().is_ok() {
                    carriers.client().shutdown().await?;
                    return Err(Error::AlreadyMember);
                }
                keyring.add_records(old.records().map(|(_, record)| record));
            }
            None => {}
        }
        Vault::start(&config, carriers, keyring).await
    }

    /// Makes this a new device of the owner, with the name `name`. It waits for a daemon.
    ///
    /// # Errors
    /// [`VaultError::NotFound`]; [`Error::TurnedAway`]; [`Error::Occupied`] if the directory has another vault.
    pub async fn recover(config: VaultConfig, phrase: &Phrase, name: &str) -> Result<Vault, Error> {
        let (config, local) = of_user(config).await?;
        let old = saved_device(&config, phrase.vault()).await?;
        let carriers = Carriers::start(&config, local, phrase.vault()).await?;
        let recovering = async {
            let records = download_records(&carriers).await?;
            let known = old.iter().flat_map(Keyring::records).map(|(_, record)| record);
            Ok(Keyring::recover(phrase, known.chain(records.iter().map(Vec::as_slice)), name, &mut random)?)
        };
        match recovering.await {
            Ok(keyring) => Vault::start(&config, carriers, keyring).await,
            Err(error) => carriers.client().shutdown().await.map_err(Error::from).and(Err(error)),
        }
    }

    /// The store of the carriers has locked the directory.
    async fn start(config: &VaultConfig, carriers: Carriers, keyring: Keyring) -> Result<Vault, Error> {
        let saved = Saved::new(&config.data_dir);
        let mut settings = Settings::new("vault", Role::Client, Interest::everything());
        (settings.site, settings.data_dir) = (Some(keyring.site()), Some(saved.documents()));
        saved.tighten().await;
        saved.save_keyring(&keyring).await?;
        saved.save_id(keyring.vault()).await?;
        let plain = Arc::new(Engine::start(settings).await?);
        let replaced = carriers.local().stop_when_replaced(&plain);

        let membership = Membership::new(keyring, carriers.clone(), saved.clone());
        let (keyring, events) = (membership.watch(), broadcast::Sender::new(EVENT_BUFFER));
        let wakers = [plain.documents().events(), carriers.client().events()];
        let bridge =
            Bridge::new(plain.documents().clone(), carriers.clone(), membership, saved, events.clone()).await;
        let bridge = Arc::new(Mutex::new(bridge));
        Ok(Vault(Arc::new(Inner {
            worker: tokio::spawn(work(Arc::clone(&bridge), wakers, replaced)),
            plain,
            carriers,
            bridge,
            keyring,
            events,
            presences: Mutex::default(),
            invitation_lifetime: config.invitation_lifetime,
        })))
    }

    /// The id of the vault. Daemons have its carriers under the prefix, this id and a slash.
    pub fn id(&self) -> VaultId {
        self.keyring().vault()
    }

    /// Subscribes to the events from now on.
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.0.events.subscribe()
    }

    /// Sets the access token for future connections, as after [`Event::TurnedAway`].
    ///
    /// # Errors
    /// See [`UserError`]. The token is then not used. If it is another user's, the vault also stops.
    pub fn set_access_token(&self, token: Option<AccessToken>) -> Result<(), UserError> {
        let result = self.0.carriers.client().set_access_token(token);
        if matches!(result, Err(UserError::Other)) {
            // The next start seals the edits that are left.
            self.0.plain.stop();
        }
        result
    }

    /// The state of the connection to each daemon, with the reason if there is none.
    pub fn peers(&self) -> Vec<PeerStatus> {
        self.0.carriers.client().peers()
    }

    /// What keeps documents from syncing now, and what has been skipped since the start.
    pub async fn problems(&self) -> Vec<Problem> {
        self.0.bridge.lock().await.problems()
    }

    /// Forgets the problems so far. A writer also removes forged and damaged entries from the daemon. An entry that
    /// lacks its key stays there, and is read as soon as the key arrives.
    ///
    /// # Errors
    /// Those of the stores.
    pub async fn dismiss_problems(&self) -> Result<(), Error> {
        self.0.bridge.lock().await.dismiss(Fault::is_final).await
    }

    /// Like [`dismiss_problems`](Self::dismiss_problems), but removes every entry that this device cannot read. Ask the
    /// user first: such an entry may be the last copy of a document.
    ///
    /// # Errors
    /// [`Error::Vault`] unless this device may write, and those of the stores.
    pub async fn erase_unreadable(&self) -> Result<(), Error> {
        self.keyring().check_writer()?;
        self.0.bridge.lock().await.dismiss(|_| true).await
    }

    /// Waits until this device has all that a daemon has, and that daemon has all changes from here on its disk. It
    /// waits while no daemon can be reached.
    ///
    /// # Errors
    /// [`VaultError::NoAccess`] once it is clear that this device is no member; [`Error::Unsynced`];
    /// [`Error::TurnedAway`], or another refusal by a daemon.
    pub async fn wait_synced(&self) -> Result<(), Error> {
        self.0.carriers.while_welcome(self.settle()).await
    }

    async fn settle(&self) -> Result<(), Error> {
        let client = self.0.carriers.client();
        let mut pauses = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
        client.wait_synced(self.0.carriers.members()).await?;
        loop {
            let has_all = client.progress().await?.phase == Phase::Synced;
            self.flush().await?;
            let (problems, is_in_doubt) = {
                let bridge = self.0.bridge.lock().await;
                (bridge.problems(), bridge.is_in_doubt())
            };
            let is_delivered = client.is_delivered().await;
            match (self.access(), problems.into_iter().find(|problem| problem.cause.blocks())) {
                (Access::Waiting, _) => is_delivered.map(drop)?,
                (Access::Member(_), Some(problem)) => return Err(Error::Unsynced(problem)),
                (Access::Member(_), None) => {
                    if is_delivered? && has_all && !is_in_doubt {
                        return Ok(());
                    }
                }
                // A device that has removed itself still has to tell the others.
                (_, _) if matches!(is_delivered, Ok(false)) => {}
                (access, _) => return Err(VaultError::NoAccess(access).into()),
            }
            sleep(pauses.advance()).await;
        }
    }

    /// Seals and saves all edits, and closes the connections. If a daemon can be reached, it gets five seconds to take
    /// them. The next start sends what is left.
    ///
    /// # Errors
    /// [`Error::Dropped`] if a store has failed.
    pub async fn shutdown(&self) -> Result<(), Error> {
        // This fails only if the vault has been shut down already.
        let is_running = self.flush().await.is_ok();
        let bridge = self.0.bridge.lock().await;
        self.0.worker.abort();
        if is_running {
            bridge.save_marks().await;
        }
        self.0.plain.shutdown().await;
        self.0.carriers.client().shutdown().await?;
        Ok(self.0.plain.dropped_edits().map_or(Ok(()), Err)?)
    }

    /// Seals the edits so far.
    async fn flush(&self) -> Result<(), Error> {
        // A store answers an edit before it reports it, and this waits for those reports.
        self.0.plain.documents().progress().await?;
        self.0.bridge.lock().await.step(true).await;
        Ok(())
    }

    fn keyring(&self) -> Arc<Keyring> {
        Arc::clone(&self.0.keyring.borrow())
    }

    fn carrier_of(&self, doc: &DocId) -> Result<(CarrierId, DocId), Error> {
        let id = self.keyring().carrier(doc.as_str()).ok_or_else(|| VaultError::NoAccess(self.access()))?;
        Ok((id, self.0.carriers.name_of(id)?))
    }

    /// Whether this device is a member, and with which role.
    pub fn access(&self) -> Access {
        self.keyring().access(wall_clock_ms())
    }
}

/// Narrows the data directory to the part of the user that the settings name.
async fn of_user(config: VaultConfig) -> Result<(VaultConfig, Arc<LocalData>), StartError> {
    let local = LocalData::open(&config.of_client(), is_ours).await?;
    Ok((VaultConfig { data_dir: local.directory().unwrap_or(config.data_dir), ..config }, local))
}

/// The device in the data directory. It must be one of this vault.
async fn saved_device(config: &VaultConfig, vault: VaultId) -> Result<Option<Keyring>, Error> {
    match Saved::new(&config.data_dir).device(Some(vault)).await? {
        Some(other) if other.vault() != vault => Err(Error::Occupied),
        saved => Ok(saved),
    }
}

async fn download_records(carriers: &Carriers) -> Result<Vec<Vec<u8>>, Error> {
    carriers.client().open(carriers.members(), crdt::sync::Kind::DOC).await?;
    carriers.while_welcome(async { Ok(carriers.client().wait_synced(carriers.members()).await?) }).await?;
    Ok(carriers.read(carriers.members()).await?.into_values().collect())
}

/// Runs the bridge whenever a store has an event, or something that it has put off is due, until the user is `replaced`.
async fn work(
    bridge: Arc<Mutex<Bridge>>,
    wakers: [broadcast::Receiver<sync_daemon_client::Event>; 2],
    replaced: impl Future<Output = ()>,
) {
    let mut replaced = std::pin::pin!(replaced);
    let [mut documents, mut carriers] = wakers;
    loop {
        // The bridge has receivers of its own, and takes all events at once.
        (documents, carriers) = (documents.resubscribe(), carriers.resubscribe());
        let next = bridge.lock().await.step(false).await;
        tokio::select! {
            () = &mut replaced => return,
            _ = documents.recv() => {}
            _ = carriers.recv() => {}
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
        }
    }
}
