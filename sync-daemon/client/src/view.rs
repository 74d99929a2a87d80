//! [`View`]: a copy of a document's content that any thread can read.

use std::sync::{Arc, Mutex};

use crdt::doc::{Patch, Unfit, Value, ValueError};
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use crate::error::HandleError;
use crate::signal::{Signal, lock};

/// Patches keep it up to date, and only a reader builds the app's type, so an edit costs no more than what it changes.
#[derive(Debug)]
pub(crate) struct View<T> {
    state: Mutex<State<T>>,
    changes: Signal<()>,
}

/// The app's value, and the parts that it leaves out.
type Hydrated<T> = (Arc<T>, Vec<Unfit>);

#[derive(Debug)]
struct State<T> {
    /// The content, or the reason why there is none.
    value: Result<Value, String>,
    hydrated: Option<Result<Hydrated<T>, ValueError>>,
    /// Marking `hydrated` leaves the cost of dropping it to the next reader.
    is_outdated: bool,
    /// Whether the app may have seen a list without some of its elements.
    has_hidden: bool,
}

impl<T: DeserializeOwned> State<T> {
    fn value(&self) -> Result<&Value, HandleError> {
        self.value.as_ref().map_err(|reason| HandleError::Unreadable(reason.clone()))
    }

    /// The content and its hidden parts.
    fn read(&mut self) -> Result<(&Value, &Arc<T>, &[Unfit]), HandleError> {
        if std::mem::take(&mut self.is_outdated) {
            self.hydrated = None;
        }
        let value = self.value.as_ref().map_err(|reason| HandleError::Unreadable(reason.clone()))?;
        let hydrate = || value.hydrate_fitting().map(|(content, hidden)| (Arc::new(content), hidden));
        let (content, hidden) =
            self.hydrated.get_or_insert_with(hydrate).as_ref().map_err(ValueError::clone)?;
        self.has_hidden = !hidden.is_empty();
        Ok((value, content, hidden))
    }

    /// The path in the document of what the app sees at `path`.
    fn stored_path(&mut self, path: &str) -> String {
        // Finding the hidden elements takes a reading of the whole document, which a path is meant to avoid.
        let has_index = path.split('/').skip(1).any(|key| key.parse::<usize>().is_ok());
        if self.has_hidden
            && has_index
            && let Ok((value, _, hidden)) = self.read()
        {
            return counting_hidden(path, value, hidden);
        }
        path.to_owned()
    }
}

impl<T: DeserializeOwned> View<T> {
    pub(crate) fn new() -> Self {
        // Only a deleted document is opened without content.
        let value = Err("it was deleted".to_owned());
        let state = State { value, hydrated: None, is_outdated: false, has_hidden: false };
        View { state: Mutex::new(state), changes: Signal::new(()) }
    }

    pub(crate) fn get(&self) -> Result<Arc<T>, HandleError> {
        Ok(Arc::clone(lock(&self.state).read()?.1))
    }

    pub(crate) fn hidden(&self) -> Result<Vec<Unfit>, HandleError> {
        Ok(lock(&self.state).read()?.2.to_vec())
    }

    pub(crate) fn get_at<P: DeserializeOwned>(&self, path: &str) -> Result<Option<P>, HandleError> {
        let mut state = lock(&self.state);
        let path = state.stored_path(path);
        let Some(stored) = state.value()?.pointer(&path) else { return Ok(None) };
        let (part, hidden) = stored.hydrate_fitting()?;
        state.has_hidden |= !hidden.is_empty();
        Ok(Some(part))
    }

    pub(crate) fn stored_path(&self, path: &str) -> String {
        lock(&self.state).stored_path(path)
    }

    /// The path at which the app sees a part of the document. `None` if the part is hidden, or the document cannot be read.
    pub(crate) fn seen_path(&self, stored: &str) -> Option<String> {
        let mut state = lock(&self.state);
        let (value, _, hidden) = state.read().ok()?;
        skipping_hidden(stored, value, hidden)
    }

    pub(crate) fn watch(&self) -> watch::Receiver<()> {
        self.changes.watch()
    }

    pub(crate) fn close(&self) {
        self.changes.close();
    }

    /// Calls `read` with the content as it is stored.
    pub(crate) fn with_value<R>(&self, read: impl FnOnce(&Value) -> R) -> Result<R, HandleError> {
        lock(&self.state).value().map(read)
    }

    pub(crate) fn replace(&self, value: Result<Value, String>) {
        let mut state = lock(&self.state);
        state.value = value;
        state.is_outdated = true;
        self.changes.send(());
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
        self.changes.send(());
    }
}

/// Raises each index in a path by the number of hidden elements that come before it.
fn counting_hidden(path: &str, value: &Value, hidden: &[Unfit]) -> String {
    let mut stored = String::new();
    for key in path.split('/').skip(1) {
        let is_list = value.pointer(&stored).and_then(Value::as_list).is_some();
        stored.push('/');
        let Some(mut index) = key.parse::<usize>().ok().filter(|_| is_list) else {
            stored.push_str(key);
            continue;
        };
        // The hidden parts are in the order of the document.
        for skipped in hidden.iter().filter_map(|part| part.path.strip_prefix(&stored)?.parse::<usize>().ok())
        {
            if skipped <= index {
                index = index.saturating_add(1);
            }
        }
        stored.push_str(&index.to_string());
    }
    stored
}

/// The opposite of [`counting_hidden`]. `None` if the path leads into a hidden part.
fn skipping_hidden(path: &str, value: &Value, hidden: &[Unfit]) -> Option<String> {
    let (mut stored, mut seen) = (String::new(), String::new());
    for key in path.split('/').skip(1) {
        let is_list = value.pointer(&stored).and_then(Value::as_list).is_some();
        stored.push('/');
        seen.push('/');
        if is_list {
            let index: usize = key.parse().ok()?;
            let siblings =
                hidden.iter().filter_map(|part| part.path.strip_prefix(&stored)?.parse::<usize>().ok());
            let skipped = siblings.filter(|sibling| *sibling < index).count();
            seen.push_str(&(index - skipped).to_string());
        } else {
            seen.push_str(key);
        }
        stored.push_str(key);
        if hidden.iter().any(|part| part.path == stored) {
            return None;
        }
    }
    Some(seen)
}
