//! [`Identity`] tells one failure from another, so that shrinking keeps to a failure and a run reports it once.

use std::fmt;

use crate::law::{Broken, Law};

/// The law that a failure breaks, and the error behind it if the type has raised one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Identity {
    law: Law,
    /// The type of the error, and the line of the user's code that it comes from.
    origin: Option<String>,
    /// Whether the build that the type is compared with fails on the same schedule.
    is_shared: bool,
}

impl Identity {
    pub(super) fn new(law: Law, origin: Option<&str>) -> Self {
        // A formatter may indent the line differently, and so may somebody who edits a list of known failures.
        let origin = origin.map(|origin| Vec::from_iter(origin.split_whitespace()).join(" "));
        Identity { law, origin, is_shared: false }
    }

    pub(super) fn is_shared(&self) -> bool {
        self.is_shared
    }

    /// Whether what more checks have found can be the same fault. They notice sooner that two states differ, under the name of
    /// another law.
    pub(super) fn may_become(&self, other: &Identity) -> bool {
        let is_difference = |it: &Identity| !matches!(it.law, Law::Invariant | Law::NoPanic);
        self == other || is_difference(self) && is_difference(other) && self.is_shared == other.is_shared
    }

    /// Parses a list with one identity on each line. Empty lines and those that start with `#` are skipped.
    pub(super) fn parse_list(text: &str) -> Result<Vec<Identity>, String> {
        let mut list = Vec::new();
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (name, origin) = line.split_once(':').unwrap_or((line, ""));
            let law = Law::ALL.into_iter().find(|law| law.name().eq_ignore_ascii_case(name.trim()));
            let law = law.ok_or_else(|| {
                format!("line {number} does not start with the name of a law; copy what a run prints after `known as:`")
            })?;
            list.push(Identity::new(law, Some(origin).filter(|origin| !origin.is_empty())));
        }
        Ok(list)
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.origin {
            Some(origin) => write!(f, "{}: {origin}", self.law),
            None => self.law.fmt(f),
        }
    }
}

impl Broken {
    pub(super) fn identity(&self) -> Identity {
        Identity { is_shared: self.is_shared, ..Identity::new(self.law, self.origin.as_deref()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_reads_back_what_a_run_prints_however_it_was_saved() {
        let error = Identity::new(Law::NoPanic, Some("TypeError in a.mjs:   view() { x: 1 } # y"));
        let all = [error.clone(), Identity::new(Law::Convergence, None)];
        let text = format!("# issue 7\r\n\r\n  {error} \r\nConvergence\r\n");
        assert_eq!(Identity::parse_list(&text).unwrap(), all);
        assert!(Identity::parse_list("\nTypeError").unwrap_err().starts_with("line 2 "));
    }
}
