//! [`View`]: a copy of a document's content that any thread can read.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::doc::{Patch, Value, ValueError};
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use crate::error::HandleError;

/// Patches keep it up to date, and only a reader builds the app's type, so an edit costs no more than what it changes.
#[derive(Debug)]
pub(crate) struct View<T> {
    state: Mutex<State<T>>,
    changes: watch::Sender<()>,
}

#[derive(Debug)]
struct State<T> {
    /// The content, or the reason why there is none.
    value: Result<Value, String>,
    hydrated: Option<Result<Arc<T>, ValueError>>,
    /// Marking `hydrated` leaves the cost of dropping it to the next reader.
    is_outdated: bool,
}

impl<T: DeserializeOwned> View<T> {
    pub(crate) fn new() -> Self {
        // Only a deleted document is opened without content.
        let state = State { value: Err("it was deleted".to_owned()), hydrated: None, is_outdated: false };
        View { state: Mutex::new(state), changes: watch::Sender::new(()) }
    }

    pub(crate) fn get(&self) -> Result<Arc<T>, HandleError> {
        let mut state = lock(&self.state);
        let State { value, hydrated, is_outdated } = &mut *state;
        if std::mem::take(is_outdated) {
            *hydrated = None;
        }
        let value = value.as_ref().map_err(|reason| HandleError::Unreadable(reason.clone()))?;
        let hydrated = hydrated.get_or_insert_with(|| value.hydrate::<T>().map(Arc::new));
        Ok(hydrated.clone()?)
    }

    pub(crate) fn get_at<P: DeserializeOwned>(&self, path: &str) -> Result<Option<P>, HandleError> {
        let state = lock(&self.state);
        let value = state.value.as_ref().map_err(|reason| HandleError::Unreadable(reason.clone()))?;
        Ok(value.pointer(path).map(Value::hydrate).transpose()?)
    }

    pub(crate) fn watch(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub(crate) fn replace(&self, value: Result<Value, String>) {
        let mut state = lock(&self.state);
        state.value = value;
        state.is_outdated = true;
        self.changes.send_replace(());
    }

    pub(crate) fn apply(&self, patches: &[Patch]) {
        let mut state = lock(&self.state);
        for patch in patches {
            let Ok(value) = &mut state.value else { break };
            if let Err(error) = value.apply_patch(patch) {
                state.value = Err(error.to_string());
            }
        }
        state.is_outdated = true;
        self.changes.send_replace(());
    }
}

/// A panic in the app's code must not make the handle unusable.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
