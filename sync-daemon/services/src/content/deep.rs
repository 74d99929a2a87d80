//! Runs code that recurses over the content of a document, which a Yjs client can nest thousands of levels deep.

use std::thread;

/// This is 32 KiB for each of the 1,000 levels of types that a Yjs version can be restored with.
const STACK_BYTES: usize = 32 << 20;

/// Runs `work` on a thread with a large stack, and waits for it. A panic becomes an error.
pub fn on_large_stack<R: Send>(work: impl FnOnce() -> R + Send) -> Result<R, String> {
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("deep-content".to_owned()).stack_size(STACK_BYTES);
        let thread =
            builder.spawn_scoped(scope, work).map_err(|error| format!("cannot start a thread: {error}"))?;
        thread.join().map_err(|_| "an internal error has occurred".to_owned())
    })
}
