//! [`Mapping`]: turns the claims of an identity provider's token into permissions.

use serde::Deserialize;
use serde_json::{Map, Value};
use sync_daemon_store::error::StartError;

use super::{AuthOptions, Denied, Grant, Rights, invalid};

/// Stands for the token's subject in a pattern.
const SUBJECT: &str = "{sub}";

/// Where a provider's tokens have the daemon's claims, and what all its users are granted.
#[derive(Debug)]
pub(super) struct Mapping {
    location: Option<String>,
    read: Vec<String>,
    write: Vec<String>,
}

impl Mapping {
    pub(super) fn new(options: &AuthOptions) -> Result<Self, StartError> {
        for (flag, patterns) in
            [("--grant-read", &options.grant_read), ("--grant-write", &options.grant_write)]
        {
            for pattern in patterns {
                check_pattern(pattern).map_err(|cause| invalid(flag, format!("{pattern:?}: {cause}")))?;
            }
        }
        let (read, write) = (options.grant_read.clone(), options.grant_write.clone());
        Ok(Mapping { location: options.claims.clone(), read, write })
    }

    /// What the verified claims of a token allow.
    pub(super) fn apply(&self, claims: &Map<String, Value>) -> Result<(Grant, Rights), Denied> {
        let registered = ["sub", "exp", "nbf"].map(|name| Some((name.to_owned(), claims.get(name)?.clone())));
        let mut own: Map<_, _> = registered.into_iter().flatten().collect();
        for name in ["read", "write"] {
            match self.find(claims, name) {
                None | Some(Value::Null) => None,
                // Keycloak writes an attribute with one value as a string.
                Some(one @ Value::String(_)) => own.insert(name.to_owned(), Value::Array(vec![one.clone()])),
                Some(list) => own.insert(name.to_owned(), list.clone()),
            };
        }
        let mut grant = Grant::deserialize(Value::Object(own)).map_err(|_| Denied::Grant)?;
        let subject = grant.sub.as_deref().filter(|subject| !subject.is_empty()).map(escape);
        let expand = |pattern: &String| match &subject {
            Some(subject) => Some(pattern.replace(SUBJECT, subject)),
            None => (!pattern.contains(SUBJECT)).then(|| pattern.clone()),
        };
        grant.read.extend(self.read.iter().filter_map(expand));
        grant.write.extend(self.write.iter().filter_map(expand));
        // Apps use claims such as `admin` for their own purposes, so these count only where the operator has said so.
        let has = |name| self.location.is_some() && self.find(claims, name) == Some(&Value::Bool(true));
        grant.daemon = has("daemon");
        Ok((grant, Rights { admin: has("admin"), metrics: has("metrics") }))
    }

    fn find<'a>(&self, claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
        match self.location.as_deref() {
            None | Some(".") => claims.get(name),
            Some(prefix) if prefix.ends_with(['/', ':']) => claims.get(&format!("{prefix}{name}")),
            // A name such as `https://app.example/sync` has dots too.
            Some(path) if claims.contains_key(path) || path.contains('/') => claims.get(path)?.get(name),
            Some(path) => {
                path.split('.').try_fold(claims, |object, key| object.get(key)?.as_object())?.get(name)
            }
        }
    }
}

/// Checks that a pattern is valid, and that it gives different users different documents if it has a subject.
fn check_pattern(pattern: &str) -> Result<(), &'static str> {
    let example = pattern.replace(SUBJECT, "x");
    if example.contains(['{', '}']) {
        return Err("the only placeholder is {sub}");
    }
    let grant = Grant { read: vec![example.clone()], ..Grant::default() };
    if grant.access().is_err() || example.strip_suffix('*').unwrap_or(&example).contains('*') {
        return Err("expected a document name, or a prefix followed by *");
    }
    match pattern.rsplit_once(SUBJECT) {
        Some((_, rest)) if rest.ends_with('*') && !rest.contains('/') => {
            Err("put a / between {sub} and *, or the user ada would get the documents of adam")
        }
        _ => Ok(()),
    }
}

/// Percent-encodes what would let a subject reach into the documents of another.
fn escape(subject: &str) -> String {
    let mut escaped = String::new();
    for character in subject.chars() {
        if matches!(character, '/' | '*' | '%') || character.is_control() {
            let mut bytes = [0; 4];
            escaped
                .extend(character.encode_utf8(&mut bytes).bytes().map(percent_encoding::percent_encode_byte));
        } else {
            escaped.push(character);
        }
    }
    escaped
}
