//! Maintenance of the store while the daemon runs.

use super::Route;

pub(super) const ROUTES: &[Route] = &[];
