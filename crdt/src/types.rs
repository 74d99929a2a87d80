//! The state-based and delta-state CRDTs: counters, flags, registers, sets, maps, a log, a tree and a sum type.

pub mod counter;
pub mod flag;
pub mod log;
pub mod map;
pub mod one_of;
pub mod register;
pub mod set;
pub mod tree;
