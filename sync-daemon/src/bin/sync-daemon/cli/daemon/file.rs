//! Reads the configuration file. Errors name the line, but never quote it, because it may contain a secret.

use std::ffi::OsString;
use std::path::Path;

use anyhow::{Context, anyhow, bail};
use crdt::internal::sorted::SortedMap;
use toml::de::{DeTable, DeValue};

use super::schema::Setting;

/// How similar a key must be to an unknown one to be suggested, from 0 to 1.
const MIN_SIMILARITY: f32 = 0.6;

/// The values of one key.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) line: usize,
    pub(super) values: Vec<OsString>,
}

/// Returns the entries of the file by the [key](Setting::key) of their setting.
pub(super) fn read(path: &Path, settings: &[Setting]) -> anyhow::Result<SortedMap<String, Entry>> {
    let text = crdt_input::read_file(path);
    let text = text.with_context(|| format!("cannot read the configuration file {}", path.display()))?;
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let line_at = |offset: usize| 1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
    let place = |line: usize| format!("{}, line {line}", path.display());
    let table = DeTable::parse(&text).map_err(|error| {
        let line = line_at(error.span().map_or(0, |span| span.start));
        let key = text.lines().nth(line - 1).and_then(|line| line.split_once('=')).map(|(key, _)| key.trim());
        let known = key.and_then(|key| find(key, settings).ok());
        let of_key = known.map(|setting| format!(" for `{}`", setting.key())).unwrap_or_default();
        anyhow!("{}: invalid TOML{of_key}: {}", place(line), error.message())
    })?;

    let mut in_order = Vec::from_iter(table.get_ref());
    in_order.sort_by_key(|(key, _)| key.span().start);
    let mut entries: SortedMap<String, Entry> = SortedMap::new();
    for (key, value) in in_order {
        let line = line_at(key.span().start);
        if value.get_ref().is_table() {
            bail!("{}: `{}` is a table, but the file has only top-level keys", place(line), key.get_ref());
        }
        let setting = find(key.get_ref(), settings).with_context(|| place(line))?;
        let values = values(setting, value.get_ref())
            .with_context(|| format!("{}: invalid value for `{}`", place(line), setting.key()))?;
        if let Some(first) = entries.insert(setting.key().to_owned(), Entry { line, values }) {
            bail!("{}: `{}` is already set in line {}", place(line), setting.key(), first.line);
        }
    }
    Ok(entries)
}

/// Finds a setting by its key or its flag, in any case and with `_` for `-`.
fn find<'a>(key: &str, settings: &'a [Setting]) -> anyhow::Result<&'a Setting> {
    let name = key.trim_start_matches('-').to_lowercase().replace('_', "-");
    let settings = settings.iter().filter(|setting| setting.is_in_file());
    let is_named = |it: &&Setting| name == it.key() || name == it.flag();
    if let Some(setting) = settings.clone().find(is_named) {
        return Ok(setting);
    }
    if matches!(name.as_str(), "config" | "print-config") {
        bail!("`{name}` cannot be set in the configuration file");
    }
    let keys: Vec<&str> = settings.map(Setting::key).collect();
    match similar::get_close_matches(name.as_str(), &keys, 1, MIN_SIMILARITY).first() {
        Some(nearest) => bail!("unknown key `{key}`; did you mean `{nearest}`?"),
        None => bail!("unknown key `{key}`; the keys are named like the flags in `sync-daemon run --help`"),
    }
}

fn values(setting: &Setting, value: &DeValue<'_>) -> anyhow::Result<Vec<OsString>> {
    match value {
        DeValue::Array(items) if setting.is_list() => {
            items.iter().map(|item| scalar(item.get_ref())).collect()
        }
        DeValue::Boolean(_) if !setting.is_switch() => bail!("this setting is not true or false"),
        value => Ok(setting.split(scalar(value)?)),
    }
}

/// A value as it would be written on the command line.
fn scalar(value: &DeValue<'_>) -> anyhow::Result<OsString> {
    Ok(match value {
        DeValue::String(text) => text.as_ref().into(),
        DeValue::Integer(number) => i128::from_str_radix(number.as_str(), number.radix())?.to_string().into(),
        DeValue::Float(number) => number.as_str().into(),
        DeValue::Boolean(is_on) => is_on.to_string().into(),
        other => bail!("expected one string or number, but found a value of type {}", other.type_str()),
    })
}
