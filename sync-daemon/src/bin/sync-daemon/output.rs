//! Printing to standard output and standard error.
//!
//! Text from users and daemons is escaped so that it cannot control a terminal, and a failed write is an
//! error rather than a panic.

use std::fmt::{self, Write as _};
use std::io::{self, IsTerminal, Write};

use comfy_table::Table;
use serde::Serialize;

/// Prints one escaped line to standard output, and returns a [`WriteError`] if that fails.
macro_rules! outln {
    ($($arg:tt)*) => { $crate::output::line(&format!($($arg)*)) };
}

/// Prints one escaped line to standard error. A failure is ignored, as there is nowhere to report it.
macro_rules! errln {
    ($($arg:tt)*) => { $crate::output::diagnostic(&$crate::output::escape(&format!($($arg)*))) };
}

pub(crate) use {errln, outln};

/// A write to standard output has failed.
#[derive(Debug, thiserror::Error)]
#[error("cannot write to standard output")]
pub(crate) struct WriteError(#[from] io::Error);

impl WriteError {
    /// Whether the reader has gone away, as with `| head`.
    pub(crate) fn is_closed_pipe(&self) -> bool {
        self.0.kind() == io::ErrorKind::BrokenPipe
    }
}

/// Whether standard error is a terminal that understands ANSI escape sequences.
pub(crate) fn stderr_supports_ansi() -> bool {
    // A Windows console prints escape sequences literally until it is told to interpret them.
    #[cfg(windows)]
    if anstyle_query::windows::enable_ansi_colors() != Some(true) {
        return false;
    }
    io::stderr().is_terminal()
}

/// Whether a terminal would act on this character rather than show it: C0, DEL, C1, the bidirectional
/// controls, and the line and paragraph separators.
pub(crate) fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes all control characters, including line breaks, in Rust's notation: `\n`, `\u{1b}`.
pub(crate) fn escape(text: &str) -> String {
    replace(text, is_control, |out, c| write!(out, "{}", c.escape_default()))
}

/// Like [`escape`], but keeps line breaks and tabs.
pub(crate) fn escape_lines(text: &str) -> String {
    let is_unsafe = |c: char| is_control(c) && c != '\n' && c != '\t';
    replace(&text.replace("\r\n", "\n"), is_unsafe, |out, c| write!(out, "{}", c.escape_default()))
}

/// Escapes the control characters that JSON allows in strings. The value of the JSON does not change.
pub(crate) fn escape_json(json: &str) -> String {
    // Within strings, C0 characters are escaped already. Outside of them they are white space.
    replace(json, |c| c > ' ' && is_control(c), |out, c| write!(out, "\\u{:04x}", u32::from(c)))
}

fn replace(
    text: &str,
    is_unsafe: impl Fn(char) -> bool,
    write_escaped: impl Fn(&mut String, char) -> fmt::Result,
) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_unsafe(c) {
            let _ = write_escaped(&mut out, c);
        } else {
            out.push(c);
        }
    }
    out
}

fn write_line(text: &str) -> Result<(), WriteError> {
    let mut out = io::stdout().lock();
    writeln!(out, "{text}")?;
    Ok(out.flush()?)
}

/// Prints one line; see [`outln`].
pub(crate) fn line(text: &str) -> Result<(), WriteError> {
    write_line(&escape(text))
}

/// Prints a text that the user asked for as data. It is escaped for a terminal, but a pipe or file gets it
/// unchanged.
pub(crate) fn data(text: &str) -> Result<(), WriteError> {
    if io::stdout().is_terminal() { write_line(&escape_lines(text)) } else { write_line(text) }
}

/// Prints a value as indented JSON.
pub(crate) fn json(value: &impl Serialize) -> anyhow::Result<()> {
    Ok(write_line(&escape_json(&serde_json::to_string_pretty(value)?))?)
}

/// Prints a value as JSON on one line.
pub(crate) fn json_line(value: &serde_json::Value) -> Result<(), WriteError> {
    write_line(&escape_json(&value.to_string()))
}

/// Prints a table without borders.
pub(crate) fn table(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> Result<(), WriteError> {
    let mut table = Table::new();
    table.load_style(comfy_table::presets::NOTHING).set_header(header.iter().map(|cell| escape(cell)));
    // Cells are escaped first, so that the columns line up.
    for row in rows {
        table.add_row(row.iter().map(|cell| escape(cell)));
    }
    write_line(&table.to_string())
}

/// Prints a message, which may have several lines, to standard error.
pub(crate) fn diagnostic(text: &str) {
    let _ = writeln!(io::stderr(), "{}", escape_lines(text));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_are_escaped_and_other_text_stays() {
        assert_eq!(escape("a\x1b[2J\n\x7f\u{9b}\u{202e}\0"), r"a\u{1b}[2J\n\u{7f}\u{9b}\u{202e}\u{0}");
        assert_eq!(escape_lines("a\r\n\tb\rc\x07"), "a\n\tb\\rc\\u{7}");
        let ordinary = "grüße \"שלום\" 👩\u{200d}💻 C:\\notes";
        assert_eq!(escape(ordinary), ordinary);
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let all: String = ('\0'..'\u{3000}').flat_map(|c| ['\\', c]).collect();
        let value = serde_json::json!({ &all: [&all] });
        let escaped = escape_json(&serde_json::to_string_pretty(&value).unwrap());
        assert!(!escaped.contains(|c| is_control(c) && c != '\n'));
        assert_eq!(serde_json::from_str::<serde_json::Value>(&escaped).unwrap(), value);
    }
}
