//! Deltas in any order.
