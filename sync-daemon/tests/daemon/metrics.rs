//! Metrics, and the state and lag of peers.
