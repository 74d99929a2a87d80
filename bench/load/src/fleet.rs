//! Measurements of several servers that share one PostgreSQL database and one Redis server.

pub mod compare;
mod costs;
mod database;
mod engines;
mod metrics;
pub mod scale;
mod traffic;

use std::time::Duration;

use anyhow::Context;

/// The time limit for one measurement, apart from the time for which its clients edit.
const FINISH_WITHIN: Duration = Duration::from_secs(120);

/// Runs a measurement whose clients edit for `seconds`, and names it in the progress lines and in its error.
async fn step<T>(
    name: &str,
    seconds: u64,
    measurement: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    eprintln!("measuring {name}");
    let limit = FINISH_WITHIN + Duration::from_secs(seconds);
    let result = tokio::time::timeout(limit, measurement).await;
    result.with_context(|| format!("not finished within {limit:?}")).flatten().context(name.to_owned())
}

/// Prints a Markdown table whose first `labels` columns are text, and the others numbers.
fn print_table(labels: usize, columns: &[&str], rows: impl IntoIterator<Item = Vec<String>>) {
    let alignments = (0..columns.len()).map(|column| if column < labels { "---|" } else { "---:|" });
    println!("| {} |\n|{}", columns.join(" | "), String::from_iter(alignments));
    for row in rows {
        println!("| {} |", row.join(" | "));
    }
    println!();
}

/// A number with three significant digits, or with all its digits before the point, in groups of three.
fn figure(number: f64) -> String {
    if number == 0.0 || !number.is_finite() {
        return if number == 0.0 { "0" } else { "–" }.to_owned();
    }
    if number.abs() < 100.0 {
        let decimals = (2.0 - number.abs().log10().floor()) as usize;
        return format!("{number:.decimals$}");
    }
    let sign = if number < 0.0 { "-" } else { "" };
    format!("{sign}{}", count(number.abs().round() as u64))
}

/// A whole number, with its digits in groups of three.
fn count(number: u64) -> String {
    if number < 1000 { number.to_string() } else { format!("{},{:03}", count(number / 1000), number % 1000) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_rounded_and_grouped() {
        let figures = [0.0, 0.001_234, 1.5, 12.34, 999.6, 1_002_003.0, -1234.0, f64::NAN].map(figure);
        assert_eq!(figures, ["0", "0.00123", "1.50", "12.3", "1,000", "1,002,003", "-1,234", "–"]);
    }
}
