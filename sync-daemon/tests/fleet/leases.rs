//! Leases, and who decides them.
