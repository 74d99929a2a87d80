//! [`LocalData`]: one user's part of a data directory, from the start of a client until it ends.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use sync_daemon_engine::dial::Holder;
use sync_daemon_engine::engine::Engine;
use sync_daemon_store::embedded::{USERS, USERS_FILE, create_data_directory};
use sync_daemon_store::error::UserError;
use sync_daemon_store::platform::{self, fs, runtime};
use tokio::sync::watch;

use crate::config::ClientConfig;
use crate::owners::{Owners, TOP, subject_of};
use crate::signal::lock;

/// Applies the rule of owners to a data directory, or to the memory of a client that has none.
#[derive(Debug)]
pub struct LocalData {
    top: Option<PathBuf>,
    /// Tells our files from those that the app keeps in the same directory.
    is_ours: fn(&str) -> bool,
    user: Option<String>,
    folder: u64,
    /// The owners as this client has last seen them.
    owners: Mutex<Owners>,
    has_ended: AtomicBool,
    /// Whether it has ended because somebody else has signed in.
    is_replaced: watch::Sender<bool>,
}

impl LocalData {
    /// Finds or makes the part of the user that the settings name. The owner is on disk before any data is shown or sent.
    pub async fn open(config: &ClientConfig, is_ours: fn(&str) -> bool) -> Result<Arc<Self>, UserError> {
        let tokens = config.tokens();
        let mut local = LocalData {
            top: config.data_dir.clone(),
            is_ours,
            user: config.user.clone(),
            folder: TOP,
            owners: Mutex::default(),
            has_ended: AtomicBool::new(false),
            is_replaced: watch::Sender::new(false),
        };
        let subjects = tokens.iter().map(|token| local.subject_in(token)).collect::<Result<Vec<_>, _>>()?;
        in_background(move || {
            local.folder = local.change(|owners| {
                let first = subjects.first().and_then(Option::as_deref);
                let folder = owners.claim(local.user.as_deref(), first, platform::new_number())?;
                subjects.iter().try_for_each(|subject| local.admit_to(folder, owners, subject.as_deref()))?;
                Ok(folder)
            })?;
            Ok(Arc::new(local))
        })
        .await
    }

    /// Where the user's files are.
    pub fn directory(&self) -> Option<PathBuf> {
        self.top.as_deref().map(|top| path_of(top, self.folder))
    }

    /// Checks that a token is the owner's. If it is somebody else's, they must not see what is open, so this ends.
    pub(crate) fn admit_token(&self, token: &str) -> Result<(), UserError> {
        self.admit(self.subject_in(token)?.as_deref())
    }

    /// An opaque token is no error if the app has named the user, because the daemon checks it then.
    fn subject_in(&self, token: &str) -> Result<Option<String>, UserError> {
        subject_of(token).or_else(|opaque| if self.user.is_some() { Ok(None) } else { Err(opaque) })
    }

    fn admit(&self, subject: Option<&str>) -> Result<(), UserError> {
        let admit = |owners: &mut Owners| {
            if self.has_ended() { Err(UserError::Ended) } else { self.admit_to(self.folder, owners, subject) }
        };
        // Only a subject that is new takes the disk, so renewing a token does not block.
        let known = lock(&self.owners).clone();
        let mut tried = known.clone();
        let result =
            admit(&mut tried).and_then(|()| if tried == known { Ok(()) } else { self.change(admit) });
        if matches!(result, Err(UserError::Other)) {
            self.end();
            self.is_replaced.send_replace(true);
        }
        result
    }

    fn admit_to(&self, folder: u64, owners: &mut Owners, subject: Option<&str>) -> Result<(), UserError> {
        let claimed = owners.claim(self.user.as_deref(), subject, platform::new_number())?;
        if claimed == folder { Ok(()) } else { Err(UserError::Other) }
    }

    /// Stops an engine as soon as somebody else has signed in. It does not keep the engine running.
    pub fn stop_when_replaced(&self, engine: &Arc<Engine>) -> impl Future<Output = ()> + use<> {
        let (mut is_replaced, engine) = (self.is_replaced.subscribe(), Arc::downgrade(engine));
        async move {
            let is_replaced = is_replaced.wait_for(|is_replaced| *is_replaced).await.is_ok();
            if is_replaced && let Some(engine) = engine.upgrade() {
                engine.stop();
            }
        }
    }

    /// Whether the user has logged out or been replaced, so that nothing may be shown any more.
    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::SeqCst)
    }

    fn end(&self) {
        self.has_ended.store(true, Ordering::SeqCst);
    }

    /// Fails if the user has logged out in another client, after which the folder may be somebody else's.
    pub(crate) async fn check(self: Arc<Self>) -> Result<(), UserError> {
        in_background(move || self.change_if_own(|_| {})).await
    }

    /// Gives the folder up. From here on, its files are removed even if the app is killed.
    pub(crate) async fn release(self: Arc<Self>) -> Result<(), UserError> {
        self.end();
        in_background(move || self.change_if_own(|owners| owners.release(self.folder))).await
    }

    /// Removes the files of the folders that were given up.
    pub(crate) async fn sweep(self: Arc<Self>) -> Result<(), UserError> {
        in_background(move || self.change(|_| Ok(()))).await
    }

    fn change_if_own(&self, change: impl FnOnce(&mut Owners)) -> Result<(), UserError> {
        let own = lock(&self.owners).of(self.folder).cloned();
        self.change(|owners| {
            (owners.of(self.folder) == own.as_ref()).then(|| change(owners)).ok_or(UserError::Ended)
        })
    }

    /// Changes the owners wholly or not at all, in turn with the other clients of the directory.
    fn change<R>(&self, change: impl FnOnce(&mut Owners) -> Result<R, UserError>) -> Result<R, UserError> {
        let mut known = lock(&self.owners);
        let Some(top) = &self.top else {
            let mut owners = known.clone();
            return change(&mut owners).inspect(|_| *known = owners);
        };
        let unusable = |source| UserError::DataDir { path: top.clone(), source };
        create_data_directory(top).map_err(unusable)?;
        let _turn = fs::lock_directory(top);
        let stored = read(top).map_err(unusable)?;
        let mut owners = stored.clone();
        // This comes first, because the change may give the top folder to somebody else.
        for folder in std::mem::take(&mut owners.leaving) {
            self.remove(top, folder).map_err(unusable)?;
        }
        let result = change(&mut owners)?;
        if owners != stored {
            write(top, &owners).map_err(unusable)?;
        }
        *known = owners;
        Ok(result)
    }

    fn remove(&self, top: &Path, folder: u64) -> io::Result<()> {
        if folder != TOP {
            return match std::fs::remove_dir_all(path_of(top, folder)) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                removed => removed.and_then(|()| fs::sync_directory(&top.join(USERS))),
            };
        }
        let is_owners = |name: &str| (self.is_ours)(name) && ![USERS, USERS_FILE].contains(&name);
        for entry in top.read_dir()? {
            let entry = entry?;
            match (entry.file_name().to_str().is_some_and(is_owners), entry.file_type()?.is_dir()) {
                (true, true) => std::fs::remove_dir_all(entry.path())?,
                (true, false) => std::fs::remove_file(entry.path())?,
                (false, _) => {}
            }
        }
        fs::sync_directory(top)
    }
}

impl Holder for LocalData {
    fn expected_behind(&self, token: &str) -> Option<String> {
        // A daemon may put a prefix before the subject of a JSON Web Token, which has been checked here anyway.
        let known = || lock(&self.owners).of(self.folder).and_then(|owner| owner.subject.clone());
        subject_of(token).is_err().then(|| known().unwrap_or_default())
    }

    fn is_called(&self, subject: &str) -> bool {
        self.admit(Some(subject)).is_ok()
    }
}

fn path_of(top: &Path, folder: u64) -> PathBuf {
    if folder == TOP { top.to_owned() } else { top.join(USERS).join(folder.to_string()) }
}

/// A damaged file is an error, because without it the data would go to whoever comes next.
fn read(top: &Path) -> io::Result<Owners> {
    match std::fs::read(top.join(USERS_FILE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Owners::default()),
        bytes => serde_json::from_slice(&bytes?).map_err(|error| {
            io::Error::new(ErrorKind::InvalidData, format!("{USERS_FILE} is damaged: {error}"))
        }),
    }
}

fn write(top: &Path, owners: &Owners) -> io::Result<()> {
    fs::replace(&top.join(USERS_FILE), &serde_json::to_vec(owners)?)
}

async fn in_background<R: Send + 'static>(
    work: impl FnOnce() -> Result<R, UserError> + Send + 'static,
) -> Result<R, UserError> {
    runtime::enter(platform::offload(work)).await.unwrap_or(Err(UserError::Ended))
}
