//! [`Owners`]: the rule for whose data is in which folder of a data directory. It does no I/O.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use sync_daemon_store::error::UserError;

/// The number of the data directory itself. It holds the data of the first user, or of an app without users.
pub(crate) const TOP: u64 = 0;

/// The content of the file `users.json`. No two owners have the same user, subject or folder.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Owners {
    owners: Vec<Owner>,
    /// The folders of users who have logged out, until their files are gone.
    pub(crate) leaving: Vec<u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Owner {
    folder: u64,
    /// What the app calls the user.
    user: Option<String>,
    /// The `sub` claim of the user's tokens, or whom a daemon has recognized behind an opaque one.
    pub(crate) subject: Option<String>,
}

impl Owners {
    /// The folder of whoever has these names, which is `unused` for a further user. What is new about them is noted.
    pub(crate) fn claim(
        &mut self,
        user: Option<&str>,
        subject: Option<&str>,
        unused: u64,
    ) -> Result<u64, UserError> {
        if user == Some("") {
            return Err(UserError::Unknown { reason: "`user` is empty" });
        }
        if user.is_none() && subject.is_none() {
            let reason = "this device has the data of a user, and no token names one";
            return if self.owners.is_empty() { Ok(TOP) } else { Err(UserError::Unknown { reason }) };
        }

        // While only one of an owner's two names is known, it stands for the other too.
        let find = |name: Option<&str>, of: fn(&Owner) -> Option<&String>| {
            self.owners.iter().position(|owner| of(owner).map(String::as_str) == name)
        };
        let by_user = find(user, |owner| owner.user.as_ref().or(owner.subject.as_ref()));
        let by_subject = find(subject, |owner| owner.subject.as_ref().or(owner.user.as_ref()));
        let index = by_user.or(by_subject).unwrap_or_else(|| {
            // The first user keeps what was edited before signing in, or under a release that recorded no owner.
            let folder = if self.owners.is_empty() { TOP } else { unused };
            self.owners.push(Owner { folder, user: None, subject: None });
            self.owners.len() - 1
        });
        if by_subject.is_some_and(|other| other != index) {
            return Err(UserError::Other);
        }
        let owner = &mut self.owners[index];
        for (known, given) in [(&mut owner.user, user), (&mut owner.subject, subject)] {
            if given.is_some_and(|given| known.get_or_insert_with(|| given.to_owned()).as_str() != given) {
                return Err(UserError::Other);
            }
        }
        Ok(owner.folder)
    }

    pub(crate) fn of(&self, folder: u64) -> Option<&Owner> {
        self.owners.iter().find(|owner| owner.folder == folder)
    }

    pub(crate) fn release(&mut self, folder: u64) {
        self.owners.retain(|owner| owner.folder != folder);
        self.leaving.push(folder);
    }
}

/// The user that a JSON Web Token names, if any. It fails for an opaque token.
///
/// Only a daemon verifies the token, so this serves just to keep data apart.
pub(crate) fn subject_of(token: &str) -> Result<Option<String>, UserError> {
    let claims = || {
        let [_, claims, _] = Vec::from_iter(token.split('.'))[..] else { return None };
        let claims = data_encoding::BASE64URL_NOPAD.decode(claims.trim_end_matches('=').as_bytes()).ok()?;
        serde_json::from_slice::<Map<String, Value>>(&claims).ok()
    };
    let claims = claims().ok_or(UserError::Unknown { reason: "the access token is not a JSON Web Token" })?;
    Ok(match claims.get("sub") {
        Some(Value::String(subject)) if !subject.is_empty() => Some(subject.clone()),
        Some(Value::Number(subject)) => Some(subject.to_string()),
        _ => None,
    })
}
