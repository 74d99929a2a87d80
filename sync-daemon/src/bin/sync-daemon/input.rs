//! Parses the command line of every command as people type it: `~` in a path stands for the home directory, and an
//! empty environment variable counts as unset.

pub(crate) mod stars;

use std::any::TypeId;
use std::convert::Infallible;
use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command, Parser};

/// Parses the arguments of this process.
pub(crate) fn parse<P: Parser>(command: Command) -> Result<P, clap::Error> {
    let mut command = relax(command);
    let mut matches = command.try_get_matches_from_mut(std::env::args_os()).map_err(add_tip)?;
    stars::warn(&command, &matches);
    P::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command))
}

/// Points to `versions restore` if `restore`, which takes one file, is given a document and a version.
fn add_tip(mut error: clap::Error) -> clap::Error {
    let is_extra_value = error.kind() == ErrorKind::UnknownArgument
        && matches!(error.get(ContextKind::InvalidArg), Some(ContextValue::String(arg)) if !arg.starts_with('-'));
    if is_extra_value && std::env::args_os().nth(1).is_some_and(|command| command == "restore") {
        let tip = "`restore` reads a backup; to return a document to a saved version, use `sync-daemon versions restore`";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Shortens each URL with credentials that a message quotes from the arguments or the environment.
pub(crate) fn hide_passwords(message: &str) -> String {
    let given = std::env::args_os().chain(std::env::vars_os().map(|(_, value)| value));
    given.fold(message.to_owned(), |message, text| match text.to_string_lossy().trim().split_once("://") {
        Some((_, rest)) if rest.contains('@') || rest.to_ascii_lowercase().contains("password=") => {
            // Some messages quote it with escapes.
            message
                .replace(&format!("://{rest}"), "://***")
                .replace(&format!("://{}", rest.escape_debug()), "://***")
        }
        _ => message,
    })
}

/// Parses a prefix of document names, which may end in `*` as it does in a token.
pub(crate) fn prefix(text: &str) -> Result<String, Infallible> {
    Ok(text.trim_suffix('*').to_owned())
}

fn relax(command: Command) -> Command {
    command.mut_subcommands(relax).mut_args(|mut arg| {
        if arg.get_env().and_then(std::env::var_os).is_some_and(|value| value.is_empty()) {
            arg = arg.env(None);
        }
        if is_path(&arg) {
            arg = arg.value_parser(PathBufValueParser::new().try_map(|path| expand_home(&path)));
        }
        arg
    })
}

pub(crate) fn is_path(arg: &Arg) -> bool {
    arg.get_value_parser().type_id() == TypeId::of::<PathBuf>()
}

/// Replaces a leading `~`, which a shell leaves alone in `--flag=~/file`, in quotes and in files.
pub(crate) fn expand_home(path: &Path) -> Result<PathBuf, &'static str> {
    let Ok(rest) = path.strip_prefix("~") else { return Ok(path.to_owned()) };
    let home = std::env::home_dir().ok_or("cannot expand ~, because there is no home directory")?;
    Ok(home.join(rest))
}
