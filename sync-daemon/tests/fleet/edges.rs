//! Edges and read-only followers.
