//! Reads and creates editing traces: recorded keystrokes in the JSON format of the editing-traces data sets.
//!
//! A trace is sequential (one author) or concurrent, and may be gzipped.

use std::io::Read;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use serde::Deserialize;
use sync_daemon_store::platform::private;

/// The built-in trace: how files of this project were written.
const BUILT_IN: &[u8] = include_bytes!("../../../../../traces/own.json.gz");
/// The maximum size of a trace, uncompressed.
const MAX_BYTES: u64 = 1 << 30;

#[derive(Debug, clap::Args)]
#[command(after_help = r#"Example, from the Git history of a file:
  dir=$(mktemp -d) n=1000    # four digits, so that * sorts the files in order
  for r in $(git log --reverse --format=%h -- README.md); do
      n=$((n + 1)); git show $r:README.md > $dir/$n
  done
  sync-daemon make-trace --out trace.json.gz $dir/*"#)]
pub(crate) struct MakeArgs {
    /// Revisions of one file, oldest first
    #[arg(required = true, value_name = "FILE")]
    revisions: Vec<std::path::PathBuf>,
    /// File to write the gzipped trace to
    #[arg(long, value_name = "FILE")]
    out: std::path::PathBuf,
}

/// Types one revision after the other: text missing from the next one is deleted at once, new text is typed
/// character by character.
pub(crate) fn make(args: &MakeArgs) -> anyhow::Result<u8> {
    let mut now = String::new();
    let mut txns = Vec::new();
    for path in &args.revisions {
        let next = crdt_input::read_file(path).with_context(|| format!("cannot read {}", path.display()))?;
        type_over(&now, &next, &mut txns);
        now = next;
    }
    let txns: Vec<_> = txns.into_iter().map(|patch| serde_json::json!({ "patches": [patch] })).collect();
    let count = txns.len();
    let trace = serde_json::json!({ "startContent": "", "endContent": now, "txns": txns });
    let mut gz = flate2::write::GzEncoder::new(private::create(&args.out)?, flate2::Compression::best());
    serde_json::to_writer(&mut gz, &trace)?;
    gz.finish()?;
    crate::output::outln!("wrote {count} transactions to {}", args.out.display())?;
    Ok(crate::exit_code::SUCCESS)
}

fn type_over(before: &str, after: &str, txns: &mut Vec<(usize, usize, String)>) {
    let diff = similar::TextDiff::from_lines(before, after);
    let mut pos = 0;
    for change in diff.iter_all_changes() {
        let len = change.value().chars().count();
        match change.tag() {
            similar::ChangeTag::Equal => pos += len,
            similar::ChangeTag::Delete => txns.push((pos, len, String::new())),
            similar::ChangeTag::Insert => {
                for c in change.value().chars() {
                    txns.push((pos, 0, c.to_string()));
                    pos += 1;
                }
            }
        }
    }
}

/// A recorded editing history.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Trace {
    #[serde(default)]
    pub(crate) start_content: String,
    pub(crate) end_content: String,
    pub(crate) txns: Vec<Txn>,
    #[serde(default)]
    kind: String,
}

/// Edits made together.
#[derive(Debug, Deserialize)]
pub(crate) struct Txn {
    /// The position, the number of characters deleted there, and the text inserted there.
    pub(crate) patches: Vec<(usize, usize, String)>,
    /// The author; 0 in a sequential trace.
    #[serde(default)]
    pub(crate) agent: u16,
    /// The latest transactions that the author had seen.
    #[serde(default)]
    pub(crate) parents: Vec<usize>,
}

impl Trace {
    /// Reads a trace from a file, or the built-in one.
    pub(crate) fn read(path: Option<&Path>) -> anyhow::Result<Trace> {
        match path {
            None => Self::parse(BUILT_IN),
            Some(path) => {
                let bytes = std::fs::read(path)
                    .with_context(|| format!("cannot read the trace {}", path.display()))?;
                Self::parse(&bytes).with_context(|| format!("invalid trace {}", path.display()))
            }
        }
    }

    fn parse(bytes: &[u8]) -> anyhow::Result<Trace> {
        let mut text = Vec::new();
        if bytes.starts_with(&[0x1f, 0x8b]) {
            flate2::read::GzDecoder::new(bytes)
                .take(MAX_BYTES)
                .read_to_end(&mut text)
                .context("invalid gzip data")?;
        } else {
            text.extend_from_slice(bytes);
        }
        ensure!((text.len() as u64) < MAX_BYTES, "the trace exceeds the limit of {MAX_BYTES} bytes");
        let trace: Trace = serde_json::from_slice(&text).context("not an editing trace")?;
        trace.check()?;
        Ok(trace)
    }

    fn check(&self) -> anyhow::Result<()> {
        ensure!(!self.txns.is_empty(), "the trace has no transactions");
        for (i, txn) in self.txns.iter().enumerate() {
            if let Some(parent) = txn.parents.iter().find(|parent| **parent >= i) {
                bail!("transaction {i} depends on transaction {parent}, which does not precede it");
            }
        }
        Ok(())
    }

    /// The number of authors.
    pub(crate) fn agents(&self) -> usize {
        self.txns.iter().map(|txn| usize::from(txn.agent)).max().unwrap_or(0) + 1
    }

    /// Whether the trace says what each author had seen.
    pub(crate) fn is_concurrent(&self) -> bool {
        self.kind == "concurrent" || self.agents() > 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shipped_trace_gives_its_end() {
        let trace = Trace::read(None).unwrap();
        assert!(trace.txns.len() > 5_000, "{}", trace.txns.len());
        let mut text: Vec<char> = trace.start_content.chars().collect();
        for (pos, deleted, inserted) in trace.txns.iter().flat_map(|txn| &txn.patches) {
            text.splice(*pos..pos + deleted, inserted.chars());
        }
        assert_eq!(text.into_iter().collect::<String>(), trace.end_content);
    }

    #[test]
    fn bad_traces_say_what_is_wrong() {
        let error = |bytes: &[u8]| format!("{:#}", Trace::parse(bytes).unwrap_err());
        assert!(error(b"{").contains("not an editing trace"));
        assert!(error(&[0x1f, 0x8b, 0]).contains("invalid gzip data"));
        assert!(error(br#"{"endContent":"","txns":[]}"#).contains("no transactions"));
        let ahead = br#"{"endContent":"","txns":[{"patches":[],"parents":[0]}]}"#;
        assert!(error(ahead).contains("does not precede it"));
        let crowd = br#"{"endContent":"","txns":[{"patches":[],"agent":18446744073709551615}]}"#;
        assert!(error(crowd).contains("not an editing trace"));
    }
}
