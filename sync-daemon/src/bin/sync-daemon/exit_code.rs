//! The program's exit codes.

/// The command succeeded.
pub(crate) const SUCCESS: u8 = 0;
/// The command failed and printed an error.
pub(crate) const FAILED: u8 = 1;
/// The command line is invalid.
pub(crate) const USAGE: u8 = 2;
/// The daemons have not converged, or not all of them could be compared.
pub(crate) const NOT_CONVERGED: u8 = 3;
/// The daemon cannot be reached.
pub(crate) const UNREACHABLE: u8 = 4;
/// A write was not confirmed in time: not on enough disks, or not where `get --covers` waited for it.
pub(crate) const WRITE_NOT_RECEIVED: u8 = 5;
/// A second signal cut the daemon's shutdown short. Shells report the same code for SIGINT.
pub(crate) const INTERRUPTED: u8 = 130;
/// Standard output is a pipe that was closed. Shells report the same code for SIGPIPE.
pub(crate) const CLOSED_PIPE: u8 = 141;
