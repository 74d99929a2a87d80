//! Transactions that read and fail.
