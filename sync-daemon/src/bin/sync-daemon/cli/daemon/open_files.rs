//! The limit of open files. Each client needs one, and the usual soft limit is 1,024 or less.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// What to ask for if the system refuses the hard limit, as macOS does when that is unlimited.
const FALLBACKS: [u64; 3] = [1 << 16, 24_576, 10_240];

/// Raises the soft limit as far as the hard one allows.
pub(super) fn raise_limit() {
    let Rlimit { current: Some(soft), maximum } = getrlimit(Resource::Nofile) else { return };
    for limit in maximum.into_iter().chain(FALLBACKS).filter(|limit| *limit > soft) {
        if setrlimit(Resource::Nofile, Rlimit { current: Some(limit), maximum }).is_ok() {
            return tracing::debug!(from = soft, to = limit, "raised the limit of open files");
        }
    }
}
