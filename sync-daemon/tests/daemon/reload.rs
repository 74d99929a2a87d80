//! The configuration, and changing it while the daemon runs.
