//! [`SharedDriver`]: lets the thread of an app work on a document at once, between two turns of its lane.
//!
//! Such a call waits only for the turn that is running, and for slow work on the same document. Its edit is in the node when it
//! returns, and the lane's task sends and stores it in its next turn.

use std::cell::Cell;
use std::ops::{Deref, DerefMut};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind, OpenError};
use parking_lot::{Mutex, MutexGuard};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use tokio::runtime::{Handle, RuntimeFlavor};

use super::offload::After;
use super::{Command, Driver};

thread_local! {
    /// Whether this thread has the driver of some lane. Taking a second one could deadlock.
    static HAS_DRIVER: Cell<bool> = const { Cell::new(false) };
}

/// Why a call cannot be made at once.
#[derive(Debug)]
pub enum DirectError {
    /// The call comes from a closure that is working on a document.
    Nested,
    /// Another thread has the document, and only the caller's thread could take it back.
    Busy,
    /// The lane has stopped, or refuses the edit.
    Peer(PeerError),
}

impl From<PeerError> for DirectError {
    fn from(error: PeerError) -> Self {
        DirectError::Peer(error)
    }
}

/// The driver of a lane. Its lock is fair, so a busy lane cannot keep a window waiting for more than about one turn.
pub(crate) struct SharedDriver {
    driver: Mutex<Driver>,
    /// The runtime of the lane's task.
    runtime: Handle,
}

/// The driver, while one thread has it.
pub(super) struct Turn<'a>(MutexGuard<'a, Driver>);

impl SharedDriver {
    pub(super) fn new(driver: Driver) -> Self {
        SharedDriver { driver: Mutex::new(driver), runtime: Handle::current() }
    }

    pub(super) fn lock(&self) -> Turn<'_> {
        let turn = Turn(self.driver.lock());
        HAS_DRIVER.set(true);
        turn
    }

    /// Runs `work` on this thread, once the document is in memory or if the lane does not have it.
    pub(crate) fn with_doc<R>(
        &self,
        doc: &DocId,
        work: impl FnOnce(&mut Driver) -> R,
    ) -> Result<R, DirectError> {
        if HAS_DRIVER.get() {
            return Err(DirectError::Nested);
        }
        loop {
            // The driver starts tasks and timers. This ends before the wait below, which looks at the caller's runtime.
            let entered = self.runtime.enter();
            let mut driver = self.lock();
            if driver.is_stopping {
                return Err(PeerError::Stopped.into());
            }
            let now = driver.now();
            driver.node.set_clock(now, platform::wall_clock_ms());
            if driver.node.ensure(doc) {
                return Ok(work(&mut driver));
            }
            let (is_back, returned) = mpsc::channel();
            driver.work_on(now, doc.clone(), Box::new(move |_, _| _ = is_back.send(())));
            driver.request_turn();
            drop(driver);
            drop(entered);
            self.wait_for(&returned)?;
        }
    }

    /// Blocks until the lane's task has a document back.
    fn wait_for(&self, returned: &mpsc::Receiver<()>) -> Result<(), DirectError> {
        let wait = || returned.recv().map_err(|_| PeerError::Stopped.into());
        let Ok(caller) = Handle::try_current() else { return wait() };
        match (caller.runtime_flavor(), self.runtime.runtime_flavor()) {
            // The lane's task may be queued on this very worker, which has to hand it on.
            (RuntimeFlavor::MultiThread, _) => tokio::task::block_in_place(wait),
            (_, RuntimeFlavor::MultiThread) => wait(),
            _ => Err(DirectError::Busy),
        }
    }
}

impl Deref for Turn<'_> {
    type Target = Driver;

    fn deref(&self) -> &Driver {
        &self.0
    }
}

impl DerefMut for Turn<'_> {
    fn deref_mut(&mut self) -> &mut Driver {
        &mut self.0
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        HAS_DRIVER.set(false);
    }
}

impl Driver {
    /// Has the lane's task take a turn soon, in which it sends and stores what another thread has done.
    pub(crate) fn request_turn(&mut self) {
        if std::mem::replace(&mut self.is_turn_requested, true) {
            return;
        }
        // If the queue is full, the task has turns ahead of it anyway.
        if let Some(commands) = self.commands.upgrade() {
            let _ = commands.try_send(Command::Run(Box::new(|_, _| ())));
        }
    }

    /// Like [`edit`](Self::edit), but on this thread however long it takes. A panic in `edit` goes on in the caller, and keeps
    /// what was written before it.
    pub(crate) fn edit_directly<R>(
        &mut self,
        id: &DocId,
        edit: impl FnOnce(&mut AnyDoc) -> R,
    ) -> Result<R, PeerError> {
        let now = self.now();
        self.open_for_edit(now, id, Kind::DOC)?;
        let mut lent = self.node.offload(id).ok_or(OpenError::Parked)?;
        self.request_turn();
        let has_store = self.has_store();
        let outcome = match catch_unwind(AssertUnwindSafe(|| lent.try_edit(has_store, edit))) {
            Ok(Ok(value)) => Ok(value),
            Err(panic) => Err(panic),
            Ok(Err(rollback)) => {
                let error = rollback.error().clone();
                self.roll_back(lent, rollback, Box::new(|_| After::Nothing));
                return Err(error.into());
            }
        };
        self.continue_after(now, lent, After::Nothing);
        outcome.map_or_else(|panic| resume_unwind(panic), Ok)
    }
}
