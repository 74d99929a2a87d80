//! What the programs of this package run: a model of sync nodes, simulated daemons, and the record of all runs.

pub mod model;
pub mod record;
pub mod sim;

use std::time::Duration;

/// Parses the value of an option that is a number of seconds.
pub fn seconds(value: &str) -> Result<Duration, String> {
    let seconds = value.parse::<f64>().map_err(|error| error.to_string())?;
    Duration::try_from_secs_f64(seconds).map_err(|error| error.to_string())
}
