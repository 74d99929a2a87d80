//! What is public only for the other crates of this project. Any of it can change in any release.

#[doc(inline)]
pub use crate::{
    accounting, attachments, auth, backup, bases, builtin, changes, command, content, decision, devices,
    freeing, http_client, jobs, lease, metrics, older_daemons, prefixes, retention, survey, topology,
    versions, webhook,
};
