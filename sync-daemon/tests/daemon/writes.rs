//! Tests of writes over HTTP.
