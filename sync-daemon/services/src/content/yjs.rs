//! The `yrs` document in which edits of a Yjs document are made.

use yrs::{ClientID, OffsetKind};

/// An empty document that writes as `client`, and changes nothing by itself.
pub(super) fn scratch_doc(client: u64) -> yrs::Doc {
    yrs::Doc::with_options(yrs::Options {
        offset_kind: OffsetKind::Utf16,
        skip_gc: true,
        cleanup_formatting: false,
        ..yrs::Options::with_client_id(ClientID::new(client))
    })
}
