//! What is public only for the other crates of this project. Any of it can change in any release.

#[cfg(any(test, feature = "test-support"))]
#[doc(inline)]
pub use crate::testing;
#[doc(inline)]
pub use crate::{
    access, attachments, authors, backend, conn, dial, documents, dropped, engine, event, lane, members,
    metrics, monitor, neighbours, net, peers, prefixes, quota, status, store_handle, streams, tasks, wire,
    write_concern,
};
