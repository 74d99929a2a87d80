//! `/v1/clients`: the connected clients.

use super::Route;

pub(super) const ROUTES: &[Route] = &[];
