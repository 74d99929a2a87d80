//! What the edits that `yrs` makes have in common.

use std::thread;

use crdt::yjs::Masked;
use yrs::{ClientID, OffsetKind};

/// The stack for code that recurses once for each level of nested types.
const STACK_BYTES: usize = Masked::MAX_DEPTH * (32 << 10);

/// An empty document that writes as `client`, and changes nothing by itself.
pub(super) fn scratch_doc(client: u64) -> yrs::Doc {
    yrs::Doc::with_options(yrs::Options {
        offset_kind: OffsetKind::Utf16,
        skip_gc: true,
        cleanup_formatting: false,
        ..yrs::Options::with_client_id(ClientID::new(client))
    })
}

/// Runs `work` with a large stack, and turns a panic into an error.
pub(super) fn on_own_thread<R: Send>(work: impl FnOnce() -> R + Send) -> Result<R, String> {
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("yjs-edit".to_owned()).stack_size(STACK_BYTES);
        let thread =
            builder.spawn_scoped(scope, work).map_err(|error| format!("cannot start a thread: {error}"))?;
        thread.join().map_err(|_| "yrs failed on the document".to_owned())
    })
}
