//! Clusters of daemons in simulated time, which `daemon-sim` runs.

mod deletion;
mod ledger;
mod node;
mod scenario;

pub use scenario::{Outcome, run};
