//! Tests of the change feed in the store.
