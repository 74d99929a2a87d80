//! Quotas for prefixes and subjects.
