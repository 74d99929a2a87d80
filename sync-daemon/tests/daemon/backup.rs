//! Backups, restoring and verifying.
