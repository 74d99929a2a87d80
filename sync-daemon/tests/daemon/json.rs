//! Tests of JSON values and patches.
