//! `GET /v1/changes`: the change feed.

use super::Route;

pub(super) const ROUTES: &[Route] = &[];
