//! Decodes a binary document that was printed as base64 or hex, in any of the layouts of psql.

use anyhow::{Context, bail, ensure};
use data_encoding::{BASE64_NOPAD, HEXLOWER_PERMISSIVE};

/// Tools wrap their output at this width or below. A longer line that is followed by another is a value of its own.
const MAX_WRAP: usize = 80;
const ONE_VALUE: &str = "a file must hold one value, so select one column of one row for each document";

/// The value in the text of a file, and the name of its encoding.
pub(super) fn decode(text: &str) -> anyhow::Result<(Vec<u8>, &'static str)> {
    let value = unwrap(rows(text)?)?;
    let marked = ["\\\\x", "\\x", "0x"].iter().find_map(|mark| value.strip_prefix(mark));
    if marked.is_some() || value.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        let bytes = HEXLOWER_PERMISSIVE.decode(marked.unwrap_or(&value).as_bytes());
        return Ok((bytes.context("it is not valid hex")?, "hex"));
    }
    ensure!(
        !value.contains("\\0"),
        "it is in the escape format of PostgreSQL; dump it with bytea_output = 'hex'"
    );
    let standard = value.trim_end_matches('=').replace('-', "+").replace('_', "/");
    let bytes = BASE64_NOPAD.decode(standard.as_bytes());
    Ok((bytes.context("it is text, but neither base64 nor hex")?, "base64"))
}

/// Whether a file that is valid Unicode is text. Every binary format has control characters.
pub(super) fn is_text(content: &str) -> bool {
    !content.is_empty() && !content.contains(|it: char| it.is_control() && !it.is_ascii_whitespace())
}

/// The lines of the value, without the header, the frame and the footer of a table.
fn rows(text: &str) -> anyhow::Result<Vec<&str>> {
    const BARS: [char; 3] = ['|', '│', '║'];
    let is_rule = |line: &str| {
        line.contains(['-', '─', '═'])
            && line.chars().all(|it| "-+".contains(it) || ('─'..='╬').contains(&it))
    };
    let mut lines = Vec::from_iter(text.split(['\r', '\n']).map(str::trim).filter(|line| !line.is_empty()));
    lines.retain(|line| *line != "\\." && !line.starts_with("Time: "));
    if let Some(footer) = lines.pop_if(|line| line.starts_with('(') && line.ends_with(')')) {
        ensure!(footer.starts_with("(1 "), "it says {footer:.20}; {ONE_VALUE}");
    }
    let is_record = |line: &&str| line.contains("[ RECORD ");
    let records = lines.iter().copied().filter(is_record).count();
    ensure!(records <= 1, "it has {records} rows; {ONE_VALUE}");
    // In a table, the header ends with a rule. A frame adds one before it.
    let header = lines.iter().take(3).skip(1).position(|line| is_rule(line)).filter(|_| records == 0);
    lines.drain(..header.map_or(0, |at| at + 1));
    lines.retain(|line| !is_record(line) && !is_rule(line));
    // Without its header, the expanded layout looks like two columns. A name and a value are alike in both.
    let has_label =
        |line: &&str| line.split_once(BARS).is_some_and(|(label, _)| is_column_name(label.trim()));
    let is_expanded = records == 1 || header.is_none() && lines.first().is_some_and(has_label);
    for (number, line) in lines.iter_mut().enumerate() {
        // The expanded layout has the name of the column before the first line.
        if let Some((label, rest)) = line.split_once(BARS).filter(|_| is_expanded && number == 0) {
            *line =
                if label.is_empty() { rest.split_once(BARS).map_or(rest, |(_, value)| value) } else { rest };
        }
        // The wrapped layout has dots where it breaks a line.
        *line = line.trim_matches(|it: char| BARS.contains(&it) || "\".…".contains(it) || it.is_whitespace());
        ensure!(!line.contains(BARS) && !line.contains([',', '\t']), "it has several columns; {ONE_VALUE}");
    }
    if lines.len() > 1 && lines.first().is_some_and(|first| is_column_name(first)) {
        lines.remove(0);
    }
    Ok(lines)
}

/// The encoding of a document starts with a digit or has a capital, and hex has no letter after `f`.
fn is_column_name(line: &str) -> bool {
    line.chars().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || "_?".contains(it))
        && line.starts_with(|first: char| !first.is_ascii_digit())
        && line.contains(|it: char| !it.is_ascii_hexdigit())
}

/// Joins the lines of one value.
fn unwrap(lines: Vec<&str>) -> anyhow::Result<String> {
    // COPY writes a line break as `\n`.
    let mut lines =
        Vec::from_iter(lines.into_iter().flat_map(|line| line.split("\\n")).filter(|it| !it.is_empty()));
    let Some(last) = lines.pop() else { bail!("it is empty") };
    for line in &mut lines {
        // A table marks each break with a plus. That is also a digit of base64, whose lines have a multiple of four.
        let unmarked = line.strip_suffix('+').filter(|rest| rest.len() % 4 == 0);
        *line = unmarked.or(line.strip_suffix('↵')).unwrap_or(line);
    }
    let width = lines.first().map_or(0, |first| first.len());
    let is_wrapped = |line: &&str| line.len() == width && width <= MAX_WRAP && !line.ends_with('=');
    let is_one_value =
        lines.is_empty() || lines.iter().all(is_wrapped) && last.len() <= width && !last.starts_with('\\');
    ensure!(is_one_value, "it is text, but not one value in base64 or hex; {ONE_VALUE}");
    Ok(lines.concat() + last)
}

#[cfg(test)]
mod tests {
    use data_encoding::{BASE64, BASE64URL_NOPAD, HEXLOWER, HEXUPPER};

    use super::*;

    /// Its base64 has two lines, which both end in a plus.
    fn value() -> Vec<u8> {
        let mut bytes = Vec::from_iter(1..=60);
        (bytes[56], bytes[59]) = (0xfe, 0xfe);
        bytes
    }

    #[test]
    fn every_layout_of_one_value_is_decoded() {
        let (hex, base64) = (HEXLOWER.encode(&value()), BASE64.encode(&value()));
        let (first, last) = base64.split_at(76);
        assert!(first.ends_with('+') && last.ends_with('+'));
        let layouts = [
            format!("\\x{hex}\n"),
            format!("\\\\x{hex}\n\\.\n"),
            format!("0x{}", HEXUPPER.encode(&value())),
            format!("{}\n{}\n", &hex[..60], &hex[60..]),
            format!("data\n\\x{hex}\n(1 row)\n"),
            format!("  data  \n--------\n \\x{hex}\n(1 row)\n\nTime: 0.3 ms\n"),
            format!("  Page data \n--------\n \\x{hex}\n(1 Zeile)\n"),
            format!("-[ RECORD 1 ]---\ndata | \\x{hex}\n"),
            format!("data | \\x{hex}\n\n"),
            format!("encode|{first}\n{last}\n"),
            format!(" data \n------\n \\x{}.\n.{}\n(1 row)\n", &hex[..76], &hex[76..]),
            base64.clone(),
            BASE64URL_NOPAD.encode(&value()),
            format!("{first}\n{last}\n"),
            format!("{first}\\n{last}\n"),
            format!("encode\n\"{first}\n{last}\"\n"),
            format!(" {first}+\n {last}\n\n"),
            format!("  encode \n--------\n {first}+\n {last}\n(1 row)\n"),
            format!("+------+\n| encode |\n+------+\n| {first}+|\n| {last}    |\n+------+\n(1 row)\n"),
            format!("  encode \n────────\n {first}↵\n {last}\n(1 row)\n"),
            format!("-[ RECORD 1 ]---\nencode | {first}+\n       | {last}\n"),
        ];
        for text in layouts {
            let windows = text.replace('\n', "\r\n");
            for text in [text, windows] {
                assert!(is_text(&text));
                assert_eq!(decode(&text).expect(&text).0, value(), "{text}");
            }
        }
    }

    #[test]
    fn other_text_is_refused_with_the_cause() {
        let hex = HEXLOWER.encode(&value());
        for (text, cause) in [
            ("\\x0100\n\\x0100\n", "one value"),
            (&format!("{hex}\n{hex}\n"), "one value"),
            ("AQA=\nAQA=\n", "one value"),
            (" data\n------\n \\x01\n \\x02\n(2 rows)\n", "(2 rows)"),
            (" data\n------\n(0 rows)\n", "(0 rows)"),
            ("-[ RECORD 1 ]\ndata | \\x01\n-[ RECORD 2 ]\ndata | \\x01\n", "2 rows"),
            ("-[ RECORD 1 ]\nname | page\ndata | \\x01\n", "several columns"),
            ("page|7|\\x01\n", "several columns"),
            ("page|\\x01\nplan|\\x01\n", "several columns"),
            ("\\x010", "not valid hex"),
            ("\\001\\001", "escape format"),
            ("{}", "neither base64 nor hex"),
            ("\n", "empty"),
        ] {
            let error = format!("{:#}", decode(text).expect_err(text));
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
