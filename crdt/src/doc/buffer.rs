//! A bounded buffer that takes deltas in any order.
