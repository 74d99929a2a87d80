//! Shows settings without their secrets, for `--print-config` and for the log.

use std::ffi::OsString;

use super::args::Settings;
use super::sources::{Value, Values};
use crate::output::{WriteError, outln};

/// A query parameter whose name contains one of these words is taken for a secret.
const SECRET_WORDS: [&str; 5] = ["token", "secret", "key", "password", "sig"];
/// Lists that are printed as a string if they have one value, which scripts may rely on.
const USUALLY_SINGLE: [&str; 2] = ["audience", "issuer"];
const REDACTED: &str = "REDACTED";

/// Prints the settings as a configuration file.
pub(super) fn print(values: &Values, settings: &Settings) -> Result<(), WriteError> {
    let mut secrets = Vec::new();
    for value in values.iter().filter(|value| value.setting.is_in_file()) {
        match as_toml(value) {
            Some(_) if value.setting.is_secret() => secrets.push(value.setting.key()),
            Some(toml) => outln!("{} = {toml}", value.setting.key())?,
            None => {}
        }
    }
    secrets.into_iter().try_for_each(|key| {
        let url = match key {
            "store" => settings.store.as_ref().map(|url| format!(" to {url}")),
            "bus" => settings.bus.as_ref().map(|url| format!(" to {url}")),
            _ => None,
        };
        outln!("# {key} is set{}; secrets are not printed.", url.unwrap_or_default())
    })
}

/// Describes how a setting has changed.
pub(super) fn change(old: &Value, new: &Value) -> String {
    let key = new.setting.key();
    if new.setting.is_secret() {
        return format!("{key} changed");
    }
    let [old, new] = [old, new].map(|value| as_toml(value).unwrap_or_else(|| "nothing".to_owned()));
    format!("{key} changed from {old} to {new}")
}

/// The value of a setting in TOML, or `None` if it is not set.
fn as_toml(Value { setting, items, .. }: &Value) -> Option<String> {
    let item = |item: &OsString| {
        let text = item.to_string_lossy();
        match text.parse::<i64>() {
            _ if setting.is_switch() => text.into_owned(),
            Ok(number) if !setting.is_text() => number.to_string(),
            // A JSON string is a TOML string too.
            _ => crate::output::escape_json(&serde_json::Value::from(redact(&text)).to_string()),
        }
    };
    let is_single = items.len() <= 1 && USUALLY_SINGLE.contains(&setting.key());
    if setting.is_list() && !setting.is_secret() && !is_single {
        return Some(format!("[{}]", Vec::from_iter(items.iter().map(item)).join(", ")));
    }
    items.first().map(item)
}

/// Hides the credentials in a URL: those before the host, and the values of secret query parameters.
pub(super) fn redact(text: &str) -> String {
    let (base, query) = text.split_once('?').map_or((text, None), |(base, query)| (base, Some(query)));
    let with_user = base.split_once("://").and_then(|(scheme, rest)| {
        let (user, _) = rest.split('/').next()?.rsplit_once('@')?;
        Some(format!("{scheme}://{REDACTED}{}", rest.strip_prefix(user)?))
    });
    let base = with_user.unwrap_or_else(|| base.to_owned());
    let Some(query) = query else { return base };
    let parameter = |pair: &str| match pair.split_once('=') {
        Some((name, value)) if SECRET_WORDS.iter().any(|word| name.to_lowercase().contains(word)) => {
            let rest = value.find(['"', ' ']).and_then(|end| value.get(end..)).unwrap_or_default();
            format!("{name}={REDACTED}{rest}")
        }
        _ => pair.to_owned(),
    };
    format!("{base}?{}", Vec::from_iter(query.split('&').map(parameter)).join("&"))
}
