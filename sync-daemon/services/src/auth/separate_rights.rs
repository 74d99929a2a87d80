//! [`SeparateRights`]: the rights that `read` and `write` bundle, one by one.

use crdt::sync::{Access, Interest};
use serde::{Deserialize, Serialize};
use sync_daemon_engine::access::Permissions;
use sync_daemon_store::reserved;

use super::grant::interest;
use super::{BadGrant, Grant, Rights};

/// How the names of automerge-repo's documents start. Knowing such a name is what permits access in that library.
const AUTOMERGE: &str = "automerge:";
/// The maximum number of names and prefixes from one token, with the patterns that apply to it, or from one answer.
pub(super) const MAX_NAMES: usize = 4_096;

/// Rights to documents that add to a [`Grant`], each given by names and prefixes as there. A grant's `read` amounts to
/// `open` and `list`, and its `write` to all four. A prefix that starts with `automerge:` is the exception: it is listed
/// or deleted only if these rights say so.
///
/// ```
/// use sync_daemon::{Grant, Keys, Rights, SeparateRights};
/// let keys: Keys = "a secret of at least thirty-two bytes".parse()?;
/// // Ada can edit any shared document whose link she has, but can neither find nor delete the others.
/// let mut separate = SeparateRights::default();
/// separate.edit.push("shared/*".into());
/// let ada = Grant { sub: Some("ada".into()), ..Grant::default() };
/// println!("{}", keys.sign_with_separate(&ada, Rights::default(), &separate)?);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SeparateRights {
    /// Documents that the holder may read by their exact names.
    #[serde(rename = "sync_open", skip_serializing_if = "Vec::is_empty")]
    pub open: Vec<String>,
    /// Documents that the holder may read and edit by their exact names.
    #[serde(rename = "sync_edit", skip_serializing_if = "Vec::is_empty")]
    pub edit: Vec<String>,
    /// Documents that listings, the change feed and subscriptions to a prefix show to a holder who may read them.
    #[serde(rename = "sync_list", skip_serializing_if = "Vec::is_empty")]
    pub list: Vec<String>,
    /// Documents that a holder who may edit them may also delete, as well as their saved versions.
    #[serde(rename = "sync_delete", skip_serializing_if = "Vec::is_empty")]
    pub delete: Vec<String>,
}

impl SeparateRights {
    /// How many names and prefixes there are, together with those of a grant.
    pub(super) fn count_with(&self, grant: &Grant) -> usize {
        [&grant.read, &grant.write, &self.open, &self.edit, &self.list, &self.delete]
            .map(Vec::len)
            .iter()
            .sum()
    }

    /// What these rights and a grant allow together.
    pub(super) fn with(&self, grant: &Grant, rights: Rights) -> Result<Permissions, BadGrant> {
        if self.count_with(grant) > MAX_NAMES {
            return Err(BadGrant::TooManyInAll);
        }
        let read = interest(&grant.read)?;
        let write = interest(&grant.write)?;
        // A daemon has to replicate all that it carries, and an operator can take a backup anyway.
        let is_trusted = grant.daemon || rights.admin;
        let implied = |mut docs: Interest| {
            docs.prefixes.retain(|prefix| is_trusted || !prefix.starts_with(AUTOMERGE));
            docs
        };
        let add = |docs: &Interest, more: &[String]| Ok(reserved::extend(&docs.join(&interest(more)?)));
        Ok(Permissions {
            access: Access {
                read: add(&read, &self.open)?,
                write: add(&write, &self.edit)?,
                daemon: grant.daemon,
            },
            list: add(&implied(read.join(&write)), &self.list)?,
            delete: add(&implied(write), &self.delete)?,
        })
    }
}
