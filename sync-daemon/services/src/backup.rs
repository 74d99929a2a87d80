//! Backups: taking one from a running peer, checking one, and restoring one into a data directory or a database.
//! `docs/production/backup.md` describes the commands, and `docs/internals/formats.md` specifies the format.
//!
//! | module | job |
//! |---|---|
//! | `record` | what a backup contains, independent of the store |
//! | `encode`, `decode` | records as checksummed bytes, and back |
//! | `source` | collects the records of a running peer |
//! | `restore` | checks a backup, and makes a new store of it |

#[cfg(feature = "tools")]
mod decode;
mod encode;
pub(crate) mod record;
#[cfg(feature = "tools")]
mod restore;
pub mod source;

#[cfg(feature = "tools")]
pub use decode::ReadError;
pub use record::MAGIC;
#[cfg(all(feature = "tools", feature = "fleet"))]
pub use restore::database::restore_to_database;
#[cfg(feature = "tools")]
pub use restore::{Incomplete, RestoreError, Summary, check, restore, verify_store};
#[cfg(feature = "tools")]
pub use sync_daemon_store::embedded::verify::{Findings, Problem, Remedy, VerifyError};

/// The HTTP route that sends a backup.
pub const ROUTE: &str = "/v1/backup";
