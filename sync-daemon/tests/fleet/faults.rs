//! Histories of strong operations under faults.
