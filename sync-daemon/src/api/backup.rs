//! `/v1/backup`: a backup of the running daemon.

use super::Route;

pub(super) const ROUTES: &[Route] = &[];
