//! Tests of the change feed over HTTP, and of `watch`.
