//! Lets a thread without Tokio, such as that of a window, await the calls of a peer.
//!
//! Tokio's timers and tasks need a runtime on the thread that starts them, whereas its channels work anywhere. These
//! functions use the caller's runtime if there is one, and otherwise one that the whole process shares.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::LazyLock;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::error::Elapsed;

/// It starts when it is first needed. Two workers let links go on while one of them merges.
#[expect(
    clippy::expect_used,
    reason = "like `thread::spawn`, this fails only if the system has no resources left"
)]
static SHARED: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(2).thread_name("sync-daemon").enable_all();
    builder.build().expect("cannot start the threads of the client")
});

/// The caller's runtime, or the shared one.
pub fn current() -> Handle {
    Handle::try_current().unwrap_or_else(|_| SHARED.handle().clone())
}

/// Awaits a future that uses Tokio, on any executor.
pub async fn enter<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    poll_fn(|cx| {
        let _entered = Handle::try_current().is_err().then(|| SHARED.enter());
        future.as_mut().poll(cx)
    })
    .await
}

/// Like [`tokio::time::sleep`], on any executor.
pub fn sleep(duration: Duration) -> tokio::time::Sleep {
    let _entered = Handle::try_current().is_err().then(|| SHARED.enter());
    tokio::time::sleep(duration)
}

/// Like [`tokio::time::timeout`], on any executor.
pub fn timeout<F: Future>(limit: Duration, future: F) -> impl Future<Output = Result<F::Output, Elapsed>> {
    let _entered = Handle::try_current().is_err().then(|| SHARED.enter());
    tokio::time::timeout(limit, future)
}
