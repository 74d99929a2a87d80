//! The track record: how much was tried over all runs, as a table and as JSON that the next run adds to.

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

/// How much of each row is to be tried for a release, for each type where it has types.
const BARS: [(&str, u64); 5] = [
    ("histories", 10_000_000),
    ("scenarios", 1_000_000),
    ("networks", 10_000_000),
    ("power-cuts", 5_000_000),
    ("clusters", 100_000),
];

/// The bar of a row that adds up over runs: one whose cases come from seeds.
pub fn bar(what: &str) -> Option<u64> {
    BARS.iter().find(|(name, _)| *name == what).map(|(_, bar)| *bar)
}

/// A line of the table.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Row {
    pub what: String,
    pub of: String,
    /// What was explored to the end, if anything.
    pub whole: String,
    pub count: u64,
    pub took: Duration,
    pub failures: Vec<String>,
}

impl Row {
    pub fn line(&self) -> String {
        let Row { what, of, whole, count, .. } = self;
        let of = if whole.is_empty() { of.clone() } else { format!("{of}; to the end: {whole}") };
        let share = bar(what).map_or(String::new(), |bar| format!("{} %", count * 100 / bar));
        let seconds = self.took.as_secs_f64();
        let rate = *count as f64 / seconds.max(1e-9);
        format!(
            "| {what} | {of} | {count} | {share} | {seconds:.0} | {rate:.0} | {} |\n",
            self.failures.len()
        )
    }

    fn to_json(&self) -> Value {
        let Row { what, of, whole, count, took, failures } = self;
        let seconds = (took.as_secs_f64() * 10.0).round() / 10.0;
        json!({"what": what, "of": of, "whole": whole, "tried": count, "seconds": seconds, "failed": failures})
    }

    fn from_json(row: &Value) -> Option<Row> {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        Some(Row {
            what: text(&row["what"])?,
            of: text(&row["of"])?,
            whole: text(&row["whole"])?,
            count: row["tried"].as_u64()?,
            took: Duration::try_from_secs_f64(row["seconds"].as_f64()?).ok()?,
            failures: row["failed"].as_array()?.iter().map(text).collect::<Option<_>>()?,
        })
    }
}

#[derive(Debug, Default, PartialEq)]
pub struct Record(Vec<Row>);

impl Record {
    /// The record in a folder; an empty one if there is none.
    pub fn read(dir: &Path) -> Result<Record, String> {
        let path = dir.join("score.json");
        let text = match std::fs::read_to_string(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Record::default()),
            read => read.map_err(|error| format!("cannot read {}: {error}", path.display()))?,
        };
        let rows: Option<Vec<Value>> = serde_json::from_str(&text).ok();
        let rows = rows.and_then(|rows| rows.iter().map(Row::from_json).collect());
        rows.map(Record).ok_or_else(|| format!("{} is not a record of this program", path.display()))
    }

    pub fn write(&self, dir: &Path) -> Result<(), String> {
        let rows: Vec<String> = self.0.iter().map(|row| format!("  {}", row.to_json())).collect();
        // Under another name first: hours of work are not to be lost to an interrupt.
        let write = |name: &str, text: String| {
            std::fs::write(dir.join("score.new"), text)?;
            std::fs::rename(dir.join("score.new"), dir.join(name))
        };
        std::fs::create_dir_all(dir)
            .and_then(|()| write("score.json", format!("[\n{}\n]\n", rows.join(",\n"))))
            .and_then(|()| write("score.md", self.table()))
            .map_err(|error| format!("cannot write to {}: {error}", dir.display()))
    }

    /// How many cases of a row have passed. One that failed starts again, so that the same case comes again.
    pub fn passed(&self, what: &str, of: &str) -> u64 {
        let row = self.0.iter().find(|row| row.what == what && row.of == of);
        row.filter(|row| row.failures.is_empty()).map_or(0, |row| row.count)
    }

    /// Adds a run. Cases from seeds add up. A search always starts at the same place, so only the longest counts.
    pub fn add(&mut self, new: Row) {
        let Some(old) = self.0.iter_mut().find(|old| old.what == new.what && old.of == new.of) else {
            let behind =
                self.0.iter().rposition(|old| old.what == new.what).map_or(self.0.len(), |at| at + 1);
            return self.0.insert(behind, new);
        };
        if old.failures.is_empty() && bar(&new.what).is_some() {
            *old = Row { count: old.count + new.count, took: old.took + new.took, ..new };
        } else if new.count > old.count || !(old.failures.is_empty() && new.failures.is_empty()) {
            *old = new;
        }
    }

    pub fn has_failed(&self) -> bool {
        self.0.iter().any(|row| !row.failures.is_empty())
    }

    pub fn table(&self) -> String {
        let mut out = "| what | of | tried | of the bar | seconds | each second | failed |\n".to_owned();
        out.push_str("|---|---|---:|---:|---:|---:|---:|\n");
        out.extend(self.0.iter().map(Row::line));
        for failure in self.0.iter().flat_map(|row| &row.failures) {
            let _ = writeln!(out, "\n```text\n{failure}\n```");
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(what: &str, count: u64, failures: &[&str]) -> Row {
        let failures = failures.iter().map(ToString::to_string).collect();
        Row { what: what.to_owned(), count, took: Duration::from_secs(1), failures, ..Row::default() }
    }

    #[test]
    fn seeds_add_up_and_searches_do_not() {
        let mut record = Record::default();
        for count in [5, 7, 6] {
            record.add(run("networks", count, &[]));
            record.add(run("exhaustive", count, &[]));
        }
        assert_eq!([record.passed("networks", ""), record.passed("exhaustive", "")], [18, 7]);
    }

    #[test]
    fn a_failure_is_kept_until_the_row_starts_again() {
        let mut record = Record::default();
        record.add(run("networks", 5, &[]));
        record.add(run("networks", 2, &["seed 7: \"apart\""]));
        let dir = std::env::temp_dir().join(format!("score-{}", std::process::id()));
        record.write(&dir).unwrap();
        assert_eq!(Record::read(&dir).as_ref(), Ok(&record));
        std::fs::remove_dir_all(dir).unwrap();
        assert_eq!((record.has_failed(), record.passed("networks", "")), (true, 0));
        record.add(run("networks", 9, &[]));
        assert_eq!((record.has_failed(), record.passed("networks", "")), (false, 9));
    }
}
