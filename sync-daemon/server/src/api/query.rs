//! Query strings and percent-encoding.

use std::borrow::Cow;

use hyper::StatusCode;
use percent_encoding::percent_decode_str;
use sync_daemon_engine::dial::SUBJECT;

use super::problem::Problem;

/// The parameters in which `+` is not a space. Tokens contain none, and the API documents this for `within`.
const KEEP_PLUS: [&str; 3] = ["access_token", "covers", "within"];

/// The names and values in a query. A name without `=` has an empty value.
fn pairs(query: &str) -> impl Iterator<Item = (&str, &str)> {
    query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

/// The decoded values of a parameter. `+` is a space, as `URLSearchParams` and most HTTP libraries write it.
pub(super) fn values(query: &str, name: &str) -> impl Iterator<Item = String> {
    let plus = if KEEP_PLUS.contains(&name) { "+" } else { " " };
    pairs(query)
        .filter(move |(key, _)| *key == name)
        .map(move |(_, value)| decode_percent(&value.replace('+', plus)))
}

/// Checks that a query has only `known` parameters, an access token, and names that start with `_`, which clients
/// add to bypass caches.
pub(super) fn check_names(query: &str, known: &[&str], advice: Option<&str>) -> Result<(), Problem> {
    let is_known = |name: &&str| {
        name.is_empty() || name.starts_with('_') || *name == "access_token" || known.contains(name)
    };
    let Some(unknown) = pairs(query).map(|(name, _)| name).find(|name| !is_known(name)) else {
        return Ok(());
    };
    let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
    let advice = advice.map(|advice| format!("; {advice}")).unwrap_or_default();
    let detail = format!("unknown parameter `{unknown}`; this request takes {known}{advice}");
    Err(Problem::new(StatusCode::BAD_REQUEST, "invalid_parameter", detail))
}

/// The part of a query that is meant for the app's backend, still encoded. The access token is not, since the backend gets the
/// one that counts in a header. Neither are the `known` parameters of the route, which would defeat the cache of its answers.
pub(super) fn for_backend(query: &str, known: &[&str]) -> String {
    let is_foreign = |pair: &&str| {
        let name = pair.split_once('=').map_or(*pair, |(name, _)| name);
        !pair.is_empty() && name != "access_token" && name != SUBJECT && !known.contains(&name)
    };
    Vec::from_iter(query.split('&').filter(is_foreign)).join("&")
}

/// Decodes percent-encoding. Invalid escapes stay as they are, because browsers do not encode a lone `%`.
pub(super) fn decode_percent(s: &str) -> String {
    percent_decode_str(s).decode_utf8().map_or_else(|_| s.to_owned(), Cow::into_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A y-websocket room named `100%` could not be opened.
    #[test]
    fn a_percent_sign_may_stand_alone() {
        for (path, name) in
            [("100%", "100%"), ("%", "%"), ("%zz%2", "%zz%2"), ("a%20b%C3%a9", "a bé"), ("50%ab", "50%ab")]
        {
            assert_eq!(decode_percent(path), name);
        }
    }

    #[test]
    fn a_plus_is_a_space_except_in_tokens_and_within() {
        let query = "prefix=a+b%2Bc&within=a+b&access_token=a+b";
        let decoded =
            ["prefix", "within", "access_token"].map(|name| values(query, name).collect::<String>());
        assert_eq!(decoded, ["a b+c", "a+b", "a+b"]);
    }
}
