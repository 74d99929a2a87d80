//! Notices when a task or thread that a peer needs has died, so that the health checks can fail.

use std::any::Any;
use std::fmt;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use futures_util::FutureExt;

/// Records the first death among the tasks that should run for as long as the peer does. Clones share the record.
#[derive(Clone, Debug, Default)]
pub struct Supervisor(Arc<State>);

#[derive(Debug, Default)]
struct State {
    first_death: OnceLock<Death>,
    stopping: AtomicBool,
}

/// Which task has died, and how.
#[derive(Clone, Debug)]
pub struct Death {
    task: String,
    /// The message of its panic, or `None` if it returned.
    panic: Option<String>,
}

impl Death {
    /// Describes the death without the message of a panic, which may quote a document.
    pub fn summary(&self) -> String {
        let how = if self.panic.is_some() { "has panicked" } else { "has ended unexpectedly" };
        format!("{} {how}", self.task)
    }
}

impl fmt::Display for Death {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary())?;
        self.panic.as_ref().map_or(Ok(()), |message| write!(f, ": {message}"))
    }
}

impl Supervisor {
    /// Wraps a task so that it counts as dead if it panics, or if it returns before [`stopping`](Self::stopping).
    pub fn watch<F: Future<Output = ()>>(&self, name: String, task: F) -> impl Future<Output = ()> + use<F> {
        let supervisor = self.clone();
        AssertUnwindSafe(task).catch_unwind().map(move |result| match result {
            Ok(()) if supervisor.0.stopping.load(Ordering::SeqCst) => {}
            Ok(()) => supervisor.record(Death { task: name, panic: None }),
            Err(panic) => {
                supervisor.record_panic(name, &*panic);
                resume_unwind(panic)
            }
        })
    }

    /// Records that a task or thread has ended with this panic.
    pub fn record_panic(&self, name: String, panic: &(dyn Any + Send)) {
        let formatted = panic.downcast_ref::<String>().map(String::as_str);
        let message = formatted.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
        self.record(Death { task: name, panic: Some(message.to_owned()) });
    }

    fn record(&self, death: Death) {
        let _ = self.0.first_death.set(death.clone());
        tracing::error!(cause = %death, "a task of this peer has died; the peer needs a restart");
    }

    /// Announces that the peer is stopping, so that its tasks may return.
    pub fn stopping(&self) {
        self.0.stopping.store(true, Ordering::SeqCst);
    }

    /// The first death, which is usually the cause of any others.
    pub fn death(&self) -> Option<&Death> {
        self.0.first_death.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_task_may_return_only_when_the_peer_is_stopping() {
        let running = Supervisor::default();
        running.watch("the first".to_owned(), async {}).await;
        running.watch("the second".to_owned(), async {}).await;
        assert_eq!(running.death().unwrap().to_string(), "the first has ended unexpectedly");

        let stopping = Supervisor::default();
        stopping.stopping();
        stopping.watch("a task".to_owned(), async {}).await;
        assert!(stopping.death().is_none());
    }
}
