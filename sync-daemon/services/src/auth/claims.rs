//! [`Jwt`] and [`Claims`]: the parts of a token, and the checks of its claims that do not depend on who has signed it.

use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::{Algorithm, DecodingKey};
use serde_json::{Map, Value};

use super::denied::Received;
use super::{Denied, ring_backend};

/// The `typ` of tokens that a provider signs for other purposes than access (OpenID Connect Back-Channel Logout, RFC 8417).
const EVENT_TYPES: [&str; 2] = ["logout+jwt", "secevent+jwt"];
/// The last step of a path that stands for the keys of an object.
const KEYS: &str = "*";

/// A token whose signature has not been checked. `jsonwebtoken::decode` is not used, because it refuses some tokens that
/// have always been accepted here, such as those with a numeric `kid`, and does not tell which value it has refused.
pub(super) struct Jwt<'a> {
    signed: &'a str,
    signature: &'a str,
    header: Map<String, Value>,
    payload: &'a str,
}

impl<'a> Jwt<'a> {
    /// Returns `None` for other text, and for a token with extensions that a reader must understand.
    pub(super) fn parse(token: &'a str) -> Option<Self> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, payload) = signed.split_once('.')?;
        let header = object(header).filter(|header| header.get("crit").is_none_or(Value::is_null))?;
        Some(Jwt { signed, signature, header, payload })
    }

    /// The header and the claims, as they are signed.
    pub(super) fn signed(&self) -> &str {
        self.signed
    }

    pub(super) fn signature(&self) -> Option<Vec<u8>> {
        BASE64URL_NOPAD.decode(self.signature.as_bytes()).ok()
    }

    pub(super) fn header(&self, name: &str) -> Option<&Value> {
        self.header.get(name)
    }

    pub(super) fn algorithm(&self) -> Option<Algorithm> {
        algorithm(self.header("alg")?.as_str()?)
    }

    /// The caller has made sure that the key is meant for the algorithm.
    pub(super) fn is_signed_by(&self, key: &DecodingKey, algorithm: Algorithm) -> bool {
        ring_backend::ensure_installed();
        self.algorithm() == Some(algorithm)
            && jsonwebtoken::crypto::verify(self.signature, self.signed.as_bytes(), key, algorithm)
                .unwrap_or(false)
    }

    pub(super) fn claims(&self) -> Result<Claims, Denied> {
        object(self.payload).map(Claims).ok_or_else(|| Denied::claims("they are not a JSON object"))
    }

    /// Refuses a token that reports an event, such as a logout (RFC 8725, sections 3.11 and 3.12).
    pub(super) fn check_purpose(&self, claims: &Claims) -> Result<(), Denied> {
        let media_type = self.header("typ").and_then(Value::as_str).unwrap_or_default().to_ascii_lowercase();
        // An app may have an `events` claim of its own. The names of security events are URIs.
        let events = claims.get("events").and_then(Value::as_object);
        let has_event = events
            .is_some_and(|events| events.keys().any(|name| name.contains("://") || name.starts_with("urn:")));
        if has_event || EVENT_TYPES.contains(&media_type.trim_start_matches("application/")) {
            return Err(Denied::Event);
        }
        Ok(())
    }
}

/// The algorithm of this name. RFC 9864 has given EdDSA on the usual curve a name of its own.
pub(super) fn algorithm(name: &str) -> Option<Algorithm> {
    if name == "Ed25519" { Some(Algorithm::EdDSA) } else { name.parse().ok() }
}

fn object(part: &str) -> Option<Map<String, Value>> {
    serde_json::from_slice(&BASE64URL_NOPAD.decode(part.as_bytes()).ok()?).ok()
}

#[derive(Clone, Debug)]
pub(super) struct Claims(Map<String, Value>);

impl Claims {
    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name)
    }

    pub(super) fn all(&self) -> &Map<String, Value> {
        &self.0
    }

    pub(super) fn set(&mut self, name: &str, value: Value) {
        self.0.insert(name.to_owned(), value);
    }

    /// Whether a claim is one of these texts, or a list with one of them.
    pub(super) fn names_any(&self, claim: &str, wanted: &[String]) -> bool {
        let is_wanted = |value: &Value| wanted.iter().any(|wanted| value == wanted);
        match self.get(claim) {
            Some(Value::Array(values)) => values.iter().any(is_wanted),
            value => value.is_some_and(is_wanted),
        }
    }

    /// JavaScript writes `NaN` as `null`, which must not pass for a token that never expires.
    pub(super) fn check_times(&self) -> Result<(), Denied> {
        match ["exp", "nbf"].into_iter().filter_map(|name| self.get(name)).find(|time| !time.is_number()) {
            Some(time) => Err(Denied::Time(Received::of(Some(time)))),
            None => Ok(()),
        }
    }

    /// Checks that a token with an audience is meant for one of ours.
    pub(super) fn check_audience(&self, ours: &[String]) -> Result<(), Denied> {
        match self.get("aud") {
            None => Ok(()),
            named if ours.is_empty() => Err(Denied::NoAudience(Received::of(named))),
            _ if self.names_any("aud", ours) => Ok(()),
            named => Err(Denied::OtherAudience(Received::of(named))),
        }
    }

    /// The texts in a claim, whose name may be a dotted path. A list stands for its elements.
    pub(super) fn texts(&self, path: &str) -> Vec<String> {
        let mut texts = Vec::new();
        collect_in(&self.0, path, &mut texts);
        texts
    }
}

fn collect_in(object: &Map<String, Value>, path: &str, texts: &mut Vec<String>) {
    if let Some(value) = object.get(path) {
        return collect(value, None, texts);
    }
    // A name such as `https://app.example/teams` has dots too.
    let mut splits =
        path.rmatch_indices('.').filter_map(|(at, _)| Some((path.get(..at)?, path.get(at + 1..)?)));
    if let Some((value, rest)) = splits.find_map(|(name, rest)| Some((object.get(name)?, rest))) {
        collect(value, Some(rest), texts);
    }
}

fn collect(value: &Value, path: Option<&str>, texts: &mut Vec<String>) {
    match (value, path) {
        (Value::Array(values), _) => values.iter().for_each(|value| collect(value, path, texts)),
        (Value::Object(object), Some(KEYS)) => {
            let is_set = |value: &Value| !matches!(value, Value::Null | Value::Bool(false));
            texts.extend(object.iter().filter(|(_, value)| is_set(value)).map(|(key, _)| key.clone()));
        }
        (Value::Object(object), Some(path)) => collect_in(object, path, texts),
        (Value::String(text), None) => texts.push(text.clone()),
        (Value::Number(_) | Value::Bool(_), None) => texts.push(value.to_string()),
        // An object does not stand for its keys by itself, since they may be field names such as `id` that all users have.
        (Value::Null | Value::Object(_), None) | (_, Some(_)) => {}
    }
}

#[cfg(test)]
impl From<Value> for Claims {
    fn from(value: Value) -> Self {
        Claims(value.as_object().cloned().unwrap_or_default())
    }
}
