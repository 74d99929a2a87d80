//! The routes that the console reads.
