//! The routes that write documents.

use super::Route;

pub(super) const ROUTES: &[Route] = &[];
