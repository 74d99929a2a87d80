//! `/v1/revocations`: revoked users and tokens.

use super::Route;

pub(super) const ROUTES: &[Route] = &[];
