//! Which subject wrote under which replica id.

use super::Route;

pub(super) const ROUTES: &[Route] = &[];
