//! [`Mapping`]: turns the claims of an identity provider's token into permissions.

use serde::Deserialize;
use serde_json::{Map, Value};
use sync_daemon_store::error::StartError;

use super::claims::Claims;
use super::pattern::Pattern;
use super::{AuthOptions, Denied, Grant, Rights, SeparateRights, Statement, invalid};

/// Where a provider's tokens have the daemon's claims, and what all its users are granted.
#[derive(Debug)]
pub(super) struct Mapping {
    location: Option<String>,
    /// Each pattern, with the name of the right that it grants.
    patterns: Vec<(&'static str, Pattern)>,
}

impl Mapping {
    pub(super) fn new(options: &AuthOptions) -> Result<Self, StartError> {
        let SeparateRights { open, edit, list, delete } = &options.grant_separately;
        let by_right = [
            ("read", &options.grant_read),
            ("write", &options.grant_write),
            ("open", open),
            ("edit", edit),
            ("list", list),
            ("delete", delete),
        ];
        let mut patterns: Vec<(_, Pattern)> = Vec::new();
        for (right, texts) in by_right {
            for text in texts {
                let flag = format!("--grant-{right}");
                let pattern: Pattern =
                    text.parse().map_err(|cause| invalid(&flag, format!("{text:?}: {cause}")))?;
                if let Some((one, other)) =
                    patterns.iter().find_map(|(_, earlier)| pattern.rival_claims(earlier))
                {
                    tracing::warn!(
                        pattern = text,
                        "{flag} has {{{one}}} where another grant has {{{other}}}; equal values of the two share their documents"
                    );
                }
                patterns.push((right, pattern));
            }
        }
        Ok(Mapping { location: options.claims.clone(), patterns })
    }

    /// What the verified claims of a token allow.
    pub(super) fn apply(&self, claims: &Claims) -> Result<Statement, Denied> {
        let registered = ["sub", "exp", "nbf"].map(|name| Some((name.to_owned(), claims.get(name)?.clone())));
        let registered: Map<_, _> = registered.into_iter().flatten().collect();
        let is_set = |name: &str| self.find(claims.all(), name) == Some(&Value::Bool(true));
        // Apps use claims such as `admin` for their own purposes, so these count only where the operator has said so.
        let has = |name: &str| self.location.is_some() && is_set(name);
        let prefix = if self.location.is_some() { "" } else { "sync_" };
        let separate = |right: &str| self.documents(claims, right, &format!("{prefix}{right}"));
        Ok(Statement {
            grant: Grant {
                read: self.documents(claims, "read", "read")?,
                write: self.documents(claims, "write", "write")?,
                daemon: has("daemon"),
                ..Grant::deserialize(&registered).map_err(Denied::claims)?
            },
            separate: SeparateRights {
                open: separate("open")?,
                edit: separate("edit")?,
                list: separate("list")?,
                delete: separate("delete")?,
            },
            rights: Rights {
                admin: has("admin"),
                metrics: has("metrics"),
                messages: is_set(&format!("{prefix}messages")),
            },
        })
    }

    /// The documents to which a token has a right, by a claim of its own or by a pattern.
    fn documents(&self, claims: &Claims, right: &str, claim: &str) -> Result<Vec<String>, Denied> {
        let mut docs = match self.find(claims.all(), claim) {
            None | Some(Value::Null) => Vec::new(),
            // An app may have a switch of its own with a name such as `edit`.
            Some(Value::Bool(_)) if !matches!(right, "read" | "write") => Vec::new(),
            // Keycloak writes an attribute with one value as a string.
            Some(Value::String(one)) => vec![one.clone()],
            Some(list) => Vec::deserialize(list)
                .map_err(|_| Denied::claims(format!("{claim} is {list}, not a list of names")))?,
        };
        let patterns = self.patterns.iter().filter(|(granted, _)| *granted == right);
        docs.extend(patterns.flat_map(|(_, pattern)| pattern.expand(claims, &self.taken_values(pattern))));
        Ok(docs)
    }

    /// The values that a pattern must not give a folder, because other patterns divide that folder.
    fn taken_values(&self, pattern: &Pattern) -> Vec<(String, String)> {
        self.patterns.iter().filter_map(|(_, other)| pattern.value_taken_by(other)).collect()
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
