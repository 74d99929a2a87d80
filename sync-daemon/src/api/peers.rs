//! `/v1/peers`: the peers that the daemon dials.

use super::Route;

pub(super) const ROUTES: &[Route] = &[];
