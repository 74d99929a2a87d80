//! Applying a patch to a plain value.
