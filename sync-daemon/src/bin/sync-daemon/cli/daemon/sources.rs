//! Merges the sources of settings. A flag overrides the environment, which overrides the configuration file.

use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use crdt::internal::sorted::SortedSet;

use super::args::Settings;
use super::file;
use super::schema::{self, Setting};

const PRINT_CONFIG: &str = "print-config";
const CHECK_CONFIG: &str = "check-config";

/// The command line of `run`, with its values not yet checked.
#[derive(Clone, Debug)]
pub(crate) struct RunArgs(ArgMatches);

impl RunArgs {
    pub(super) fn prints_config(&self) -> bool {
        self.0.get_flag(PRINT_CONFIG)
    }

    pub(super) fn checks_config(&self) -> bool {
        self.0.get_flag(CHECK_CONFIG)
    }

    /// The values that the command line or else the environment has for a setting.
    fn get(&self, setting: &Setting) -> Option<(Source, Vec<OsString>)> {
        if self.0.value_source(setting.id()) == Some(ValueSource::CommandLine) {
            let values = self.0.get_raw(setting.id())?.map(OsStr::to_owned);
            return Some((Source::Flag, values.collect()));
        }
        setting.variables().into_iter().find_map(|name| {
            let mut values = setting.split(std::env::var_os(&name)?);
            values.retain(|value| !trim(value).is_empty());
            (!values.is_empty()).then_some((Source::Variable(name), values))
        })
    }
}

impl Args for RunArgs {
    fn augment_args(command: Command) -> Command {
        let print = Arg::new(PRINT_CONFIG)
            .long(PRINT_CONFIG)
            .action(ArgAction::SetTrue)
            .help("Print the effective configuration, without secrets, and exit");
        let check = Arg::new(CHECK_CONFIG)
            .long(CHECK_CONFIG)
            .action(ArgAction::SetTrue)
            .help("Check the settings and the keys, token and certificates that they name, and exit");
        Settings::augment_args(command.arg(print).arg(check)).mut_args(|arg| {
            if [PRINT_CONFIG, CHECK_CONFIG].contains(&arg.get_id().as_str()) {
                arg
            } else {
                Setting::new(arg).into_collecting_flag()
            }
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for RunArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(RunArgs(matches.clone()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.clone_from(matches);
        Ok(())
    }
}

/// A flag or an environment variable is invalid. This error has its own exit code.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct UsageError(String);

/// Where the value of a setting comes from.
#[derive(Clone, Debug)]
enum Source {
    Default,
    File { path: PathBuf, line: usize },
    Variable(String),
    Flag,
}

impl Source {
    /// A source overrides those with a lower number.
    fn precedence(&self) -> u8 {
        match self {
            Source::Default => 0,
            Source::File { .. } => 1,
            Source::Variable(_) => 2,
            Source::Flag => 3,
        }
    }
}

/// A setting with its effective values: one for most settings, and none if it is not set.
#[derive(Clone, Debug)]
pub(super) struct Value {
    pub(super) setting: Setting,
    pub(super) items: Vec<OsString>,
    source: Source,
}

impl Value {
    /// Cleans up and checks the values of a source.
    fn new(setting: &Setting, source: Source, given: &[OsString]) -> anyhow::Result<Value> {
        let mut value = Value { setting: setting.clone(), items: Vec::new(), source };
        // A space at the end of a path is more likely a part of it, unless it comes from the environment.
        let is_verbatim = setting.is_path() && !matches!(value.source, Source::Variable(_));
        let given = Vec::from_iter(given.iter().map(|item| if is_verbatim { item } else { trim(item) }));
        // A list of nothing but empty entries is checked too: `--only ""` must not stand for all documents.
        let skips_empty = setting.is_list() && given.iter().any(|item| !item.is_empty());
        let mut seen = SortedSet::new();
        for item in given.into_iter().filter(|item| !(skips_empty && item.is_empty())) {
            let item = setting.check(item).map_err(|cause| {
                let message = value.describe_error(Some(item), cause);
                if value.is_from_file() { anyhow!(message) } else { UsageError(message).into() }
            })?;
            if !(setting.is_list() && item.is_empty()) && seen.insert(item.clone()) {
                value.items.push(item);
            }
        }
        Ok(value)
    }

    fn is_from_file(&self) -> bool {
        matches!(self.source, Source::File { .. })
    }

    fn describe_error(&self, item: Option<&OsStr>, cause: impl Display) -> String {
        let item = item.filter(|_| !self.setting.is_secret());
        let item = item.map(|item| format!(" {:?}", super::show::redact(&item.to_string_lossy())));
        let (item, key) = (item.unwrap_or_default(), self.setting.key());
        match &self.source {
            Source::File { path, line } => {
                format!("{}, line {line}: invalid value{item} for `{key}`: {cause}", path.display())
            }
            Source::Variable(name) => format!("invalid value{item} for {name}: {cause}"),
            Source::Flag | Source::Default => {
                format!("invalid value{item} for --{}: {cause}", self.setting.flag())
            }
        }
    }

    /// The flags that give the setting these values.
    fn to_flags(&self) -> Vec<OsString> {
        let flag = format!("--{}", self.setting.flag());
        if self.setting.is_switch() {
            return Vec::from_iter(self.items.iter().any(|item| item == "true").then(|| flag.into()));
        }
        let with_value =
            |item: &OsString| OsString::from_iter([flag.as_ref(), "=".as_ref(), item.as_os_str()]);
        self.items.iter().map(with_value).collect()
    }
}

fn trim(value: &OsStr) -> &OsStr {
    value.to_str().map_or(value, |text| crdt_input::trim(text).as_ref())
}

/// The effective values of all settings, in the order of `--help`.
#[derive(Clone, Debug)]
pub(super) struct Values(Vec<Value>);

impl Values {
    /// Reads the environment and the configuration file. A list replaces the lists that it overrides.
    pub(super) fn merge(args: &RunArgs) -> anyhow::Result<Values> {
        let settings = schema::settings();
        let mut values = Values(Vec::new());
        for setting in &settings {
            let (source, items) = args.get(setting).unwrap_or_else(|| (Source::Default, setting.defaults()));
            values.0.push(Value::new(setting, source, &items)?);
        }
        let Some(path) = values.config_file().map(Path::to_owned) else { return Ok(values) };
        let entries = file::read(&path, &settings)?;
        for value in &mut values.0 {
            let Some(entry) = entries.get(value.setting.key()) else { continue };
            let source = Source::File { path: path.clone(), line: entry.line };
            let in_file = Value::new(&value.setting, source, &entry.values)?;
            if in_file.source.precedence() > value.source.precedence() {
                *value = in_file;
            }
        }
        Ok(values)
    }

    /// Parses the values as if all were flags, which also checks the rules that involve several of them.
    pub(super) fn parse(&self) -> anyhow::Result<Settings> {
        let given = self.0.iter().filter(|value| !matches!(value.source, Source::Default));
        let command = schema::command().mut_args(|arg| arg.env(None).value_delimiter(None));
        let matches = command.try_get_matches_from(given.flat_map(Value::to_flags));
        matches.and_then(|matches| Settings::from_arg_matches(&matches)).map_err(|error| {
            let rendered = error.render().to_string();
            let paragraph =
                rendered.trim_start_matches("error: ").lines().take_while(|line| !line.is_empty());
            let message = Vec::from_iter(paragraph.map(str::trim)).join(" ");
            match self.config_file() {
                Some(path) => anyhow!("{}: {message}", path.display()),
                None => UsageError(message).into(),
            }
        })
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Value> {
        self.0.iter()
    }

    pub(super) fn get(&self, key: &str) -> Option<&Value> {
        self.0.iter().find(|value| value.setting.key() == key)
    }

    /// Replaces the values of a setting with what they were resolved to.
    pub(super) fn set<T: Into<OsString>>(&mut self, key: &str, items: impl IntoIterator<Item = T>) {
        if let Some(value) = self.0.iter_mut().find(|value| value.setting.key() == key) {
            value.items = items.into_iter().map(Into::into).collect();
        }
    }

    /// Replaces a setting's values and their source.
    pub(super) fn replace(&mut self, new: &Value) {
        if let Some(value) = self.0.iter_mut().find(|value| value.setting.key() == new.setting.key()) {
            value.clone_from(new);
        }
    }

    pub(super) fn config_file(&self) -> Option<&Path> {
        self.get("config")?.items.first().map(Path::new)
    }

    pub(super) fn has_values_from_file(&self) -> bool {
        self.0.iter().any(Value::is_from_file)
    }

    /// What to add to an error about a setting, if it comes from a variable that the user may have forgotten.
    pub(super) fn variable_hint(&self, key: &str) -> String {
        match self.get(key).map(|value| &value.source) {
            Some(Source::Variable(name)) => format!("; {name} is set in the environment"),
            _ => String::new(),
        }
    }

    pub(super) fn is_from_environment(&self, key: &str) -> bool {
        self.get(key).is_some_and(|value| matches!(value.source, Source::Variable(_)))
    }

    /// Compares the precedence of the sources of two settings.
    pub(super) fn compare_sources(&self, key: &str, other: &str) -> std::cmp::Ordering {
        let precedence = |key| self.get(key).map(|value| value.source.precedence());
        precedence(key).cmp(&precedence(other))
    }

    /// An error that says where a setting was given.
    pub(super) fn invalid(&self, key: &str, cause: impl Display) -> anyhow::Error {
        let cause = super::show::redact(&format!("{cause:#}"));
        anyhow!(self.get(key).map_or(cause.clone(), |value| value.describe_error(None, cause)))
    }

    /// What is valid but probably not meant in the values.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for value in &self.0 {
            warnings.extend(value.items.iter().filter_map(|item| value.setting.warning(item)));
        }
        warnings
    }

    /// The environment variables that were ignored because they are empty.
    pub(super) fn empty_variables(&self) -> Vec<String> {
        let names = self.0.iter().flat_map(|value| value.setting.variables());
        names.filter(|name| std::env::var_os(name).is_some_and(|value| trim(&value).is_empty())).collect()
    }
}
