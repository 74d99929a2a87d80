//! Op-based CRDTs: causal delivery, and the operation logs that build on it.

pub mod causal;
pub mod oplog;
