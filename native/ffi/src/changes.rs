//! [`RawChanges`]: a stream that gives the latest state.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use tokio::sync::watch;

use crate::closable::Closable;
use crate::error::{RawError, RawErrorKind, Result};
use crate::tasks::{RawStop, stoppable};

type Changed = Pin<Box<dyn Future<Output = bool> + Send>>;

/// A receiver of any type.
trait Signal: Send {
    /// Waits for a change that is not marked as seen, and returns `false` if none can come any more.
    fn until_changed(&self) -> Changed;
    fn mark_seen(&mut self);
}

impl<T: Send + Sync + 'static> Signal for watch::Receiver<T> {
    fn until_changed(&self) -> Changed {
        let mut receiver = self.clone();
        Box::pin(async move { receiver.changed().await.is_ok() })
    }

    fn mark_seen(&mut self) {
        self.mark_unchanged();
    }
}

/// A layer calls `wait_for_change` and `take` in turn. Waiting consumes nothing, so a cancelled wait loses no state.
#[derive(uniffi::Object)]
pub struct RawChanges {
    state: Closable<State>,
    /// Triggered when the document or the field is closed.
    end: Arc<RawStop>,
}

struct State {
    signal: Box<dyn Signal>,
    read: Box<dyn FnMut() -> Result<String> + Send>,
    last: Option<String>,
}

impl RawChanges {
    /// The stream starts with the present state.
    pub(crate) fn new<T: Send + Sync + 'static>(
        mut signal: watch::Receiver<T>,
        end: Arc<RawStop>,
        read: impl FnMut() -> Result<String> + Send + 'static,
    ) -> Arc<Self> {
        signal.mark_changed();
        let state = State { signal: Box::new(signal), read: Box::new(read), last: None };
        Arc::new(RawChanges { state: Closable::new("stream", state), end })
    }
}

#[uniffi::export]
impl RawChanges {
    /// Waits until there may be a new state. Returns `false` once the document or the client is closed.
    pub async fn wait_for_change(&self, stop: Option<Arc<RawStop>>) -> Result<bool> {
        let changed = self.state.with(|state| Ok(state.signal.until_changed()))?;
        let ended = self.end.stopped();
        let wait = async move {
            tokio::select! {
                biased;
                () = ended => Ok(false),
                has_changed = changed => Ok(has_changed),
            }
        };
        stoppable(stop, wait).await
    }

    /// The present state as JSON, unless it is the one that was taken last.
    pub fn take(&self) -> Result<Option<String>> {
        self.state.with(|state| {
            // A change during the reading must count as new, so the mark comes first.
            state.signal.mark_seen();
            let present = match (state.read)() {
                // The next wait ends the stream.
                Err(RawError::Failed { kind: RawErrorKind::Closed, .. }) => return Ok(None),
                read => Some(read.inspect_err(|_| state.last = None)?),
            };
            if present == state.last {
                return Ok(None);
            }
            state.last.clone_from(&present);
            Ok(present)
        })
    }
}

impl fmt::Debug for RawChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RawChanges").finish_non_exhaustive()
    }
}
