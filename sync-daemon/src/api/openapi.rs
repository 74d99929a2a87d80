//! `GET /v1/openapi.json`: the description of the API.

use super::Route;

pub(super) const ROUTES: &[Route] = &[];
