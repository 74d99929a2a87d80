//! Warnings about a `*` that looks like a wildcard, but stands for itself.
//!
//! Such a value is not refused, because a name may contain a star. Nor is it read as a wildcard, which would widen an
//! existing grant or rule of retention.

use clap::{Arg, ArgMatches, Command};

use crate::output::errln;

/// Warns about the arguments of a command. `run` does so itself, since it also has a configuration file and a log.
pub(super) fn warn(command: &Command, matches: &ArgMatches) {
    for arg in command.get_arguments() {
        let Ok(Some(values)) = matches.try_get_raw(arg.get_id().as_str()) else { continue };
        for text in values.filter_map(|value| warning(arg, value.to_str()?)) {
            errln!("warning: {text}");
        }
    }
    if let Some((name, matches)) = matches.subcommand()
        && name != "run"
        && let Some(command) = command.find_subcommand(name)
    {
        warn(command, matches);
    }
}

/// The warning for one value of an argument, if it needs one.
pub(crate) fn warning(arg: &Arg, value: &str) -> Option<String> {
    let form = arg.get_value_names()?.first()?.as_str();
    let value = value.trim();
    let literal = match (arg.get_long(), form) {
        (Some("expire"), _) => return None,
        (_, "PATTERN") | (None | Some("prefix" | "send-first"), "PREFIX") => value.trim_suffix('*'),
        (_, "PREFIX") => value.trim_end_matches('*'),
        (_, "PREFIX=PERIOD" | "PREFIX=INTERVAL") => {
            value.rsplit_once('=')?.0.trim_end().trim_end_matches('*')
        }
        (_, "SUBJECT LIMITS") => value.split_whitespace().next().filter(|subject| *subject != "*")?,
        (Some(_), "POINTER") => value.split('/').find(|key| *key != "*" && key.contains('*'))?,
        (Some("audience" | "contains" | "host" | "issuer" | "require-claim" | "token-id" | "user"), _) => {
            value
        }
        _ => return None,
    };
    let name = arg.get_long().map_or(form.to_owned(), |flag| format!("--{flag}"));
    literal
        .contains('*')
        .then(|| format!("{name}: the * in {literal:?} is not a wildcard, and matches only a star"))
}
