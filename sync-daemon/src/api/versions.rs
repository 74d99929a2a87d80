//! The routes for versions of documents.

use super::Route;

pub(super) const ROUTES: &[Route] = &[];
