//! `demo --fleet`.
