//! [`Rules`]: finds the accounts that a document or a subject is charged to, and their limits.

use std::sync::Arc;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::Interest;
use sync_daemon_store::reserved;
use sync_daemon_store::storage::accounts::Account;

use super::{Quota, QuotaScope};

/// The limits of an account.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Limits {
    pub(super) documents: Option<u64>,
    pub(super) bytes: Option<u64>,
    pub(super) connections: Option<u64>,
    pub(super) edits_per_second: Option<u64>,
}

impl Limits {
    /// Takes each limit that is not set here from `other`.
    fn or(self, other: Limits) -> Limits {
        Limits {
            documents: self.documents.or(other.documents),
            bytes: self.bytes.or(other.bytes),
            connections: self.connections.or(other.connections),
            edits_per_second: self.edits_per_second.or(other.edits_per_second),
        }
    }

    pub(super) fn limits_storage(&self) -> bool {
        self.documents.is_some() || self.bytes.is_some()
    }
}

/// The configured quotas, indexed by scope.
#[derive(Default, Debug)]
pub struct Rules {
    prefixes: SortedMap<String, Limits>,
    each_folder: SortedMap<String, Limits>,
    /// The lengths of the keys of both maps, so that a lookup does not have to try every rule.
    lengths: SortedSet<usize>,
    subjects: SortedMap<String, Limits>,
    each_subject: Option<Limits>,
    /// The outermost prefixes under which documents or bytes are limited.
    counted: Vec<String>,
    has_owners: bool,
    limits_traffic: bool,
}

impl Rules {
    /// If two quotas set the same limit for the same scope, the later one applies.
    pub(super) fn new(quotas: &[Quota]) -> Self {
        let (mut rules, mut counted) = (Rules::default(), Interest::default());
        for Quota { scope, documents, bytes, connections, edits_per_second } in quotas.iter().cloned() {
            let limits = Limits { documents, bytes, connections, edits_per_second };
            let (known, prefix) = match scope {
                QuotaScope::Prefix(prefix) => {
                    (rules.prefixes.entry(prefix.clone()).or_default(), Some(prefix))
                }
                QuotaScope::EachFolder(prefix) => {
                    (rules.each_folder.entry(prefix.clone()).or_default(), Some(prefix))
                }
                QuotaScope::Subject(subject) => (rules.subjects.entry(subject).or_default(), None),
                QuotaScope::EachSubject => (rules.each_subject.get_or_insert_default(), None),
            };
            *known = limits.or(*known);
            rules.lengths.extend(prefix.as_ref().map(String::len));
            rules.limits_traffic |= connections.is_some() || edits_per_second.is_some();
            if limits.limits_storage() {
                rules.has_owners |= prefix.is_none();
                counted.prefixes.push(prefix.unwrap_or_default());
            }
        }
        rules.counted = reserved::extend(&counted).outermost().into_iter().map(ToString::to_string).collect();
        rules
    }

    /// The prefixes of the documents whose sizes have to be known.
    pub fn counted(&self) -> &[String] {
        &self.counted
    }

    /// The accounts of the single prefixes whose documents or bytes are limited.
    pub fn counted_prefixes(&self) -> Vec<Account> {
        let counted = self.prefixes.iter().filter(|(_, limits)| limits.limits_storage());
        counted.map(|(prefix, _)| Account::Prefix(prefix.as_str().into())).collect()
    }

    /// The prefixes below which the documents or bytes of each folder are limited.
    pub fn counted_parents(&self) -> Vec<String> {
        let counted = self.each_folder.iter().filter(|(_, limits)| limits.limits_storage());
        counted.map(|(prefix, _)| prefix.clone()).collect()
    }

    /// Whether any quota limits connections or edits.
    pub fn limits_traffic(&self) -> bool {
        self.limits_traffic
    }

    pub(super) fn counts(&self, name: &str) -> bool {
        self.has_owners || self.of_name(name).iter().any(|account| self.limits(account).limits_storage())
    }

    /// Whether documents are charged to subjects.
    pub fn has_owners(&self) -> bool {
        self.has_owners
    }

    /// The accounts of a document's name, or those that include a whole prefix. Attachments have those of their document.
    pub(super) fn of_name(&self, name: &str) -> Vec<Account> {
        let (name, mut accounts) = (reserved::owner_name(name), Vec::new());
        for (start, rest) in self.lengths.iter().filter_map(|length| name.split_at_checked(*length)) {
            if self.prefixes.contains_key(start) {
                accounts.push(Account::Prefix(start.into()));
            }
            if self.each_folder.contains_key(start) {
                let folder = rest.find('/').and_then(|slash| name.get(..=start.len() + slash));
                accounts.extend(folder.map(|folder| Account::Prefix(folder.into())));
            }
        }
        accounts.sort();
        accounts.dedup();
        accounts
    }

    pub(super) fn of_subject(&self, subject: Option<&Arc<str>>) -> Option<Account> {
        let has_quota =
            |subject: &&Arc<str>| self.each_subject.is_some() || self.subjects.contains_key(&***subject);
        subject.filter(has_quota).cloned().map(Account::Subject)
    }

    /// The accounts of a name and of a subject.
    pub(super) fn accounts(&self, name: Option<&str>, subject: Option<&Arc<str>>) -> Vec<Account> {
        let mut accounts = name.map(|name| self.of_name(name)).unwrap_or_default();
        accounts.extend(self.of_subject(subject));
        accounts
    }

    /// A quota for one folder or subject takes precedence over one for each of them.
    pub(super) fn limits(&self, account: &Account) -> Limits {
        match account {
            Account::Subject(subject) => {
                let own = self.subjects.get(&**subject).copied().unwrap_or_default();
                own.or(self.each_subject.unwrap_or_default())
            }
            Account::Prefix(prefix) => {
                let own = self.prefixes.get(&**prefix).copied().unwrap_or_default();
                let parts = self.lengths.iter().rev().filter_map(|length| prefix.split_at_checked(*length));
                let parents =
                    parts.filter(|(_, rest)| rest.find('/').is_some_and(|slash| slash + 1 == rest.len()));
                parents
                    .filter_map(|(start, _)| self.each_folder.get(start))
                    .fold(own, |own, each| own.or(*each))
            }
        }
    }
}
