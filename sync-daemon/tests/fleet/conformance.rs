//! What every store must do. Each test runs against both.
