//! [`Steering`] takes a search past the failures that it has found.
//!
//! A frequent failure ends most schedules before a rare one can show. A shrunk failure needs each of its commands, so a
//! schedule that leaves out one kind of them cannot repeat it.

use crate::identity::Identity;
use crate::rng::Rng;
use crate::story::Counterexample;

/// One in so many schedules has all commands, because another failure may need the same ones.
const UNSTEERED_ONE_IN: usize = 4;

#[derive(Clone, Default, Debug)]
pub(super) struct Steering {
    found: Vec<Identity>,
    /// For each failure, the kinds of its commands in the order of its edits.
    kinds: Vec<Vec<String>>,
}

impl Steering {
    /// Makes later schedules avoid a failure, and ignore it. Returns whether it is new.
    pub(super) fn set_aside(&mut self, failure: &Counterexample) -> bool {
        let Some(identity) = failure.identity() else { return false };
        let is_new = !self.ignores(&identity);
        if is_new {
            self.kinds.push(failure.commands().iter().map(|command| kind_of(command).to_owned()).collect());
            self.found.push(identity);
        }
        // Shrinking may have given the failure the name of a more exact law. The search will meet it under the first one again.
        self.found.extend(failure.found_as.clone());
        is_new
    }

    pub(super) fn ignores(&self, identity: &Identity) -> bool {
        self.found.contains(identity)
    }

    /// Chooses the kinds of command that one schedule leaves out.
    pub(super) fn choose(&self, rng: &mut Rng) -> Vec<&str> {
        if rng.one_in(UNSTEERED_ONE_IN) {
            return Vec::new();
        }
        let mut left_out = Vec::new();
        for kinds in self.kinds.iter().filter(|kinds| !kinds.is_empty()) {
            // The last command is the likeliest cause. The earlier ones often only build content, which other failures need too.
            let index = if rng.one_in(2) { kinds.len() - 1 } else { rng.below(kinds.len()) };
            left_out.push(kinds[index].as_str());
        }
        left_out
    }
}

/// The first word of a command as pictures show it, apart from the names of fields.
pub(super) fn kind_of(command: &str) -> &str {
    let is_in_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut rest = command;
    while let Some(start) = rest.find(is_in_word) {
        rest = &rest[start..];
        let (word, after) = rest.split_at(rest.find(|c| !is_in_word(c)).unwrap_or(rest.len()));
        if !after.trim_start_matches('"').starts_with(':') {
            return word;
        }
        rest = after;
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kind_of_a_command_is_its_verb() {
        for command in
            [r#"["move","x"]"#, r#"{"op":"move","card":1}"#, "move { card: 1 }", "move(3)", r#""move""#]
        {
            assert_eq!(kind_of(command), "move");
        }
        assert_eq!([kind_of("-12"), kind_of("()")], ["12", "()"]);
    }
}
