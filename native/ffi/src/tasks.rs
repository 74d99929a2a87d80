//! Runs the calls that an app awaits.
//!
//! Each is a task of the client's runtime. Waking an app's coroutine runs code of its language, which must not happen while
//! the client holds a lock, and the end of a task holds none.

use std::future::pending;
use std::sync::Arc;

use sync_daemon_store::platform::runtime;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::closable::check_process;
use crate::error::RawErrorKind::{Cancelled, Other};
use crate::error::Result;

/// Ends a wait. Python and Kotlin can cancel a call themselves, but Swift cannot.
#[derive(Debug, Default, uniffi::Object)]
pub struct RawStop(watch::Sender<bool>);

#[uniffi::export]
impl RawStop {
    /// A stop that has not been triggered.
    #[uniffi::constructor]
    pub fn new() -> Self {
        RawStop::default()
    }

    /// Makes the waits that have this stop fail with `Cancelled`, also those that begin later.
    pub fn stop(&self) {
        self.0.send_replace(true);
    }
}

impl RawStop {
    pub(crate) fn stopped(&self) -> impl Future<Output = ()> + use<> {
        let mut receiver = self.0.subscribe();
        async move {
            let is_stopped = receiver.wait_for(|is_stopped| *is_stopped).await.is_ok();
            if !is_stopped {
                pending::<()>().await;
            }
        }
    }
}

/// Runs a call that changes something to its end, even if the app stops waiting for it.
pub(crate) async fn whole<T: Send + 'static>(
    call: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    check_process()?;
    join(runtime::current().spawn(call)).await
}

/// Runs a call that may wait indefinitely. It ends when the app stops waiting for it.
pub(crate) async fn stoppable<T: Send + 'static>(
    stop: Option<Arc<RawStop>>,
    call: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    check_process()?;
    let stopped = stop.unwrap_or_default().stopped();
    let task = runtime::current().spawn(async move {
        tokio::select! {
            biased;
            () = stopped => Err(Cancelled.because("the call was cancelled")),
            result = call => result,
        }
    });
    let _abort = std::mem::DropGuard::new(task.abort_handle(), |task| task.abort());
    join(task).await
}

async fn join<T>(task: JoinHandle<Result<T>>) -> Result<T> {
    task.await.unwrap_or_else(|panic| Err(Other.because(panic)))
}
