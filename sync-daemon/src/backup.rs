//! Backups: taking one from a running peer, checking one, and restoring one into a data directory or a database.
//! `docs/backup.md` describes the commands and specifies the format.
//!
//! | module | job |
//! |---|---|
//! | `record` | what a backup contains, independent of the store |
//! | `encode`, `decode` | records as checksummed bytes, and back |
//! | `source` | collects the records of a running peer |
//! | `restore` | checks a backup, and makes a new store of it |

#[cfg(feature = "cli")]
mod decode;
mod encode;
pub(crate) mod record;
#[cfg(feature = "cli")]
mod restore;
pub(crate) mod source;

#[cfg(feature = "cli")]
pub use {
    crate::store::verify::{Findings, Problem, Remedy, VerifyError, verify_store},
    decode::ReadError,
    restore::{Incomplete, RestoreError, Summary, check, restore, restore_to_database},
};

pub use record::MAGIC;

/// The HTTP route that sends a backup.
pub const ROUTE: &str = "/v1/backup";
