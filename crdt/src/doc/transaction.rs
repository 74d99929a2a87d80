//! Transactions that can read their own writes, and fail.
