//! The settings of `run`, derived from the flags that [`Settings`] declares. Each flag is also a key of the
//! configuration file and an environment variable.

use std::any::TypeId;
use std::error::Error as _;
use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::builder::{Resettable, ValueParser};
use clap::{Arg, ArgAction, Args, Command};

use super::args::Settings;
use crate::input;

/// The flags of `run`, as declared.
pub(super) fn command() -> Command {
    Settings::augment_args(Command::new("run").no_binary_name(true))
}

/// All settings, in the order of `--help`.
pub(super) fn settings() -> Vec<Setting> {
    command().get_arguments().cloned().map(Setting::new).collect()
}

/// One flag of `run`.
#[derive(Clone, Debug)]
pub(super) struct Setting {
    arg: Arg,
    key: String,
}

impl Setting {
    pub(super) fn new(arg: Arg) -> Setting {
        let field = arg.get_id().as_str().replace('_', "-");
        let flag = arg.get_long().unwrap_or(&field);
        // A list has a singular flag and a plural key, such as `--peer` and `peers`.
        let is_plural = matches!(field.strip_prefix(flag), Some("s" | "es"));
        let key = if is_plural { &field } else { flag }.to_owned();
        Setting { arg, key }
    }

    pub(super) fn id(&self) -> &str {
        self.arg.get_id().as_str()
    }

    /// Its name in the configuration file.
    pub(super) fn key(&self) -> &str {
        &self.key
    }

    /// Its name on the command line, without the dashes.
    pub(super) fn flag(&self) -> &str {
        self.arg.get_long().unwrap_or(&self.key)
    }

    /// Its environment variables, in order of precedence: the one that the flag declares, and the one that is
    /// named after the key.
    pub(super) fn variables(&self) -> Vec<String> {
        let declared = self.arg.get_env().map(|name| name.to_string_lossy().into_owned());
        let derived = format!("SYNC_{}", self.key().replace('-', "_").to_uppercase());
        let mut names: Vec<String> = declared.into_iter().chain([derived]).collect();
        names.dedup();
        names
    }

    /// Whether the configuration file may contain it.
    pub(super) fn is_in_file(&self) -> bool {
        self.key != "config"
    }

    pub(super) fn is_list(&self) -> bool {
        matches!(self.arg.get_action(), ArgAction::Append)
    }

    /// Whether it is on or off, and its flag takes no value.
    pub(super) fn is_switch(&self) -> bool {
        matches!(self.arg.get_action(), ArgAction::SetTrue)
    }

    pub(super) fn is_secret(&self) -> bool {
        self.arg.is_hide_env_values_set()
    }

    pub(super) fn is_path(&self) -> bool {
        input::is_path(&self.arg)
    }

    /// Whether its value is text, even if it consists of digits.
    pub(super) fn is_text(&self) -> bool {
        self.is_path() || self.arg.get_value_parser().type_id() == TypeId::of::<String>()
    }

    pub(super) fn defaults(&self) -> Vec<OsString> {
        if self.is_switch() {
            return vec!["false".into()];
        }
        self.arg.get_default_values().iter().map(OsString::from).collect()
    }

    /// Splits a list that is written as one string.
    pub(super) fn split(&self, value: OsString) -> Vec<OsString> {
        match (self.arg.get_value_delimiter(), value.to_str()) {
            (Some(delimiter), Some(text)) => text.split([delimiter, '\n']).map(OsString::from).collect(),
            _ => vec![value],
        }
    }

    /// Checks one value, and returns it in the form that the flag takes.
    pub(super) fn check(&self, value: &OsStr) -> Result<OsString, String> {
        if self.is_switch() {
            return match value.to_ascii_lowercase().to_str() {
                Some("1" | "true" | "yes" | "on") => Ok("true".into()),
                Some("0" | "false" | "no" | "off") => Ok("false".into()),
                _ => Err("expected true or false (or 1, yes, on, 0, no, off)".to_owned()),
            };
        }
        if let Some(choices) = self.choices() {
            let choice = choices.iter().find(|choice| value.eq_ignore_ascii_case(choice));
            return choice.map(OsString::from).ok_or_else(|| format!("expected {}", choices.join(" or ")));
        }
        let alone = Arg::new("value").value_parser(self.arg.get_value_parser().clone());
        if let Err(error) =
            Command::new("run").arg(alone).try_get_matches_from(["run".as_ref(), "--".as_ref(), value])
        {
            return Err(match error.source() {
                _ if value.is_empty() && (self.is_path() || !self.is_list()) => {
                    "the value is empty".to_owned()
                }
                Some(cause) if cause.is::<std::num::ParseIntError>() => {
                    format!("expected a whole number ({cause})")
                }
                Some(cause) => cause.to_string(),
                None => error.kind().to_string(),
            });
        }
        Ok(if self.is_path() { input::expand_home(Path::new(value))?.into() } else { value.to_owned() })
    }

    /// What is valid but probably not meant in a value.
    pub(super) fn warning(&self, value: &OsStr) -> Option<String> {
        input::stars::warning(&self.arg, value.to_str()?)
    }

    /// The values that it can have, if they are a fixed set of words.
    fn choices(&self) -> Option<Vec<String>> {
        let choices = self.arg.get_value_parser().possible_values()?;
        Some(choices.map(|choice| choice.get_name().to_owned()).collect())
    }

    /// The flag as the command line accepts it. It only collects values: they are checked together with those
    /// of the environment and the file, which may also supply a flag that this one requires.
    pub(super) fn into_collecting_flag(self) -> Arg {
        let help = self.arg.get_help().map(ToString::to_string).unwrap_or_default();
        let variable = self.variables().into_iter().next().unwrap_or_default();
        let (takes_any_text, hint) =
            (self.choices().is_none() && !self.is_switch(), self.arg.get_value_hint());
        let arg = self.arg.help(format!("{help} [env: {variable}]")).env(None).requires(Resettable::Reset);
        if takes_any_text {
            arg.value_parser(ValueParser::os_string()).value_hint(hint)
        } else if arg.get_action().takes_values() {
            arg.ignore_case(true)
        } else {
            arg
        }
    }
}
