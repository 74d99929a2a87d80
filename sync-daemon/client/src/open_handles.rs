//! [`OpenHandles`]: the documents of a client that have a handle.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use crdt::sync::DocId;
use sync_daemon_engine::engine::Engine;
use tokio::sync::Mutex;

use crate::binding::Binding;
use crate::error::HandleError;
use crate::handle::Handle;
use crate::local_data::LocalData;
use crate::options::{Content, OpenOptions};

/// A document has one undo history, so all who open it share one handle.
#[derive(Debug)]
pub struct OpenHandles {
    state: Mutex<State>,
    local: Arc<LocalData>,
}

#[derive(Debug, Default)]
struct State {
    handles: BTreeMap<DocId, Weak<dyn Any + Send + Sync>>,
    /// The documents in which a dropped handle has left a presence, for the last handle to end.
    present: BTreeSet<DocId>,
}

impl OpenHandles {
    pub(crate) fn new(local: Arc<LocalData>) -> Self {
        OpenHandles { state: Mutex::default(), local }
    }

    pub(crate) async fn open<T: Content>(
        self: &Arc<Self>,
        engine: &Arc<Engine>,
        name: &DocId,
        options: OpenOptions<T>,
    ) -> Result<Handle<T>, HandleError> {
        let handles = &mut self.state.lock().await.handles;
        if let Some(open) = handles.get(name).and_then(Weak::upgrade) {
            return Handle::downcast(open).ok_or(HandleError::OpenAsOtherType);
        }
        let all = Arc::clone(self);
        let on_drop = move |binding: Arc<Binding<T>>| {
            binding.documents().clone().spawn(async move { all.release(&binding).await });
        };
        let handle =
            Handle::open(Arc::clone(engine), Arc::clone(&self.local), name, options, Box::new(on_drop))
                .await?;
        handles.insert(name.clone(), handle.downgrade());
        Ok(handle)
    }

    /// Lets a document leave memory after its last handle, unless a new handle has taken over its undo log meanwhile.
    async fn release<T: Content>(&self, binding: &Binding<T>) {
        let State { handles, present } = &mut *self.state.lock().await;
        let name = binding.name();
        if binding.is_present() {
            present.insert(name.clone());
        }
        if handles.get(name).is_none_or(|open| open.strong_count() == 0) {
            handles.remove(name);
            binding.release(present.remove(name)).await;
        }
    }

    pub(crate) async fn has(&self, name: &DocId) -> bool {
        self.state.lock().await.handles.get(name).is_some_and(|open| open.strong_count() > 0)
    }
}
