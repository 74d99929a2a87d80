//! The web console and the routes that it reads.

use super::Route;

pub(super) const ROUTES: &[Route] = &[];
