//! [`Lookups`]: concurrent reads of small side records share one blocking task.
//!
//! Each write with an idempotency key looks up a record, and waking a thread for it would cost more than the read.

use std::sync::{Arc, Mutex};

use tokio::sync::oneshot;

use super::{SideSnapshot, failure};
use crate::embedded::StoreState;
use crate::embedded::state::lock;
use crate::embedded::tables::shared::SharedDatabase;
use crate::error::PeerError;
use crate::storage::Space;

struct Lookup {
    space: Space,
    key: Vec<u8>,
    reply: oneshot::Sender<Result<Option<Vec<u8>>, PeerError>>,
}

/// The lookups that no task has taken yet. Whoever adds the first one starts a task for them.
#[derive(Default)]
pub(in crate::embedded) struct Lookups(Mutex<Vec<Lookup>>);

impl std::fmt::Debug for Lookups {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Lookups").field(&lock(&self.0).len()).finish()
    }
}

impl Lookups {
    /// Returns whether it is the first.
    fn push(&self, lookup: Lookup) -> bool {
        let mut waiting = lock(&self.0);
        waiting.push(lookup);
        waiting.len() == 1
    }

    fn take(&self) -> Vec<Lookup> {
        std::mem::take(&mut lock(&self.0))
    }
}

impl StoreState {
    /// The value of a small record. A large one would delay the lookups that are read with it.
    pub(in crate::embedded) async fn side_look_up(
        self: &Arc<Self>,
        space: Space,
        key: &[u8],
    ) -> Result<Option<Vec<u8>>, PeerError> {
        let (reply, value) = oneshot::channel();
        if self.lookups().push(Lookup { space, key: key.to_vec(), reply }) {
            crate::platform::runtime::current().spawn(Arc::clone(self).answer_lookups());
        }
        value.await.map_err(|_| PeerError::Stopped)?
    }

    async fn answer_lookups(self: Arc<Self>) {
        // The other requests that are ready to run add their lookups in the meantime.
        tokio::task::yield_now().await;
        let access = self.access().await;
        let lookups = self.lookups().take();
        let read = move |db: &SharedDatabase| {
            let answer = |Lookup { space, key, reply }| {
                (reply, SideSnapshot::take(db, &self, space.key(&key)).and_then(|records| records.get(&key)))
            };
            Vec::from_iter(lookups.into_iter().map(answer))
        };
        let Some(access) = access else { return };
        for (reply, value) in access.run(read).await.unwrap_or_default() {
            let _ = reply.send(value.map_err(failure));
        }
    }
}
