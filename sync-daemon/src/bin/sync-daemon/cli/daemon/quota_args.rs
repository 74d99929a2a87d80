//! The flags of `run` for quotas.

use anyhow::{anyhow, bail};
use clap::Args;
use crdt::sync::DocId;
use sync_daemon::{PeerOptions, Quota, QuotaScope};

const LIMITS: &str = "documents, bytes, connections or edits";

#[derive(Debug, Args)]
pub(super) struct QuotaArgs {
    /// Limit the documents under a prefix, such as 'notes/* documents=1000 bytes=1GiB connections=50
    /// edits=100'. Edits are per second. 'teams/*/*' limits each folder in teams/ by itself. Can be repeated
    #[arg(long, value_name = "PREFIX LIMITS", env = "SYNC_QUOTA", value_delimiter = ';')]
    #[arg(value_parser = |text: &str| parse(text, prefix))]
    quota: Vec<Quota>,
    /// Limit a user, such as 'ada bytes=10GiB', or each user, such as '* documents=100 connections=10'. Users
    /// are the `sub` claims of tokens. Can be repeated
    #[arg(long, value_name = "SUBJECT LIMITS", env = "SYNC_SUBJECT_QUOTA", value_delimiter = ';')]
    #[arg(value_parser = |text: &str| parse(text, subject))]
    subject_quota: Vec<Quota>,
}

impl QuotaArgs {
    pub(super) fn apply(&self, options: &mut PeerOptions) -> anyhow::Result<()> {
        options.quotas.extend(self.quota.iter().chain(&self.subject_quota).cloned());
        Ok(())
    }
}

/// Parses a scope, which may contain spaces, followed by limits such as `bytes=1GiB`.
fn parse(text: &str, scope: fn(&str) -> anyhow::Result<QuotaScope>) -> anyhow::Result<Quota> {
    // The limits start at the first word after the scope's first that is followed by an equals sign.
    let first_word = text.find(char::is_whitespace).unwrap_or(text.len());
    let equals = text.get(first_word..).and_then(|rest| rest.find('=')).map(|at| first_word + at);
    let before = equals.and_then(|at| text.get(..at)).unwrap_or_default().trim_end();
    let (name, mut limits) = before
        .rfind(char::is_whitespace)
        .and_then(|at| text.split_at_checked(at))
        .ok_or_else(|| anyhow!("expected a name, a space, and limits such as documents=100 bytes=1GiB"))?;
    let mut quota = Quota::new(scope(name.trim())?);
    while let Some((key, rest)) = limits.split_once('=') {
        // The value ends before the next key, so that it may have a space before its unit.
        let next = rest.find('=').and_then(|at| rest.get(..at)?.trim_end().rfind([' ', '\t', ',']));
        let (value, rest) = next.and_then(|at| rest.split_at_checked(at)).unwrap_or((rest, ""));
        set(&mut quota, key.trim_matches([' ', '\t', ',']), value.trim_matches([' ', '\t', ',']))?;
        limits = rest;
    }
    Ok(quota)
}

fn set(quota: &mut Quota, key: &str, value: &str) -> anyhow::Result<()> {
    let (key, value) = (key.to_ascii_lowercase(), value.to_ascii_lowercase());
    let (limit, number) = match key.as_str() {
        "documents" | "docs" => (&mut quota.documents, value.parse().ok()),
        "bytes" => (&mut quota.bytes, sync_daemon::internal::size::parse(&value)),
        "connections" => (&mut quota.connections, value.parse().ok()),
        "edits" => {
            (&mut quota.edits_per_second, value.trim_end_matches("/s").parse().ok().filter(|rate| *rate > 0))
        }
        _ => bail!("unknown limit {key:?}: expected {LIMITS}"),
    };
    let expected = match key.as_str() {
        "bytes" => "a size such as 500MB or 2GiB",
        "edits" => "a whole number above 0",
        _ => "a whole number",
    };
    let number = if value == "unlimited" { Some(u64::MAX) } else { number };
    *limit = Some(number.ok_or_else(|| anyhow!("{key} must be {expected}, or `unlimited`"))?);
    Ok(())
}

fn prefix(text: &str) -> anyhow::Result<QuotaScope> {
    let start = text.trim_suffix('*');
    let (start, scope): (_, fn(String) -> QuotaScope) = match start.strip_suffix("*/") {
        Some(parent) => (parent, QuotaScope::EachFolder),
        None => (start, QuotaScope::Prefix),
    };
    if start.contains('*') || !start.is_empty() && start.parse::<DocId>().is_err() {
        bail!("expected a prefix such as notes/*, or teams/*/* for each folder in teams/");
    }
    Ok(scope(start.to_owned()))
}

fn subject(text: &str) -> anyhow::Result<QuotaScope> {
    Ok(if text == "*" { QuotaScope::EachSubject } else { QuotaScope::Subject(text.to_owned()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotas_are_read_as_people_type_them() {
        let mut expected = Quota::new(QuotaScope::EachFolder("my teams/".into()));
        (expected.documents, expected.bytes, expected.edits_per_second) =
            (Some(5), Some(3 << 29), Some(u64::MAX));
        for text in [
            "my teams/*/* documents=5 bytes=1.5GiB edits=unlimited",
            "my teams/*/  Docs = 5, bytes=1536 MiB,edits=Unlimited",
        ] {
            assert_eq!(parse(text, prefix).unwrap(), expected, "{text}");
        }
        assert_eq!(parse("YWRh== bytes=2kb", subject).unwrap().scope, QuotaScope::Subject("YWRh==".into()));
        assert_eq!(parse("* bytes=2kb", prefix).unwrap().bytes, Some(2000));
    }

    #[test]
    fn mistakes_are_named() {
        for (text, cause) in [
            ("notes/*", "expected a name"),
            ("documents=5", "expected a name"),
            ("notes/* files=5", "unknown limit \"files\""),
            ("notes/* bytes=-1", "bytes must be a size"),
            ("notes/* bytes=1 parsec", "bytes must be a size"),
            ("notes/* edits=0", "above 0"),
            ("notes/* documents=1=2", "a whole number"),
            ("a/*/b/* documents=1", "expected a prefix"),
        ] {
            let error = parse(text, prefix).unwrap_err().to_string();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
