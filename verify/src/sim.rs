//! Clusters of daemons in simulated time, which `daemon-sim` runs.

mod ledger;
mod node;
mod scenario;

pub use scenario::{Outcome, run};
