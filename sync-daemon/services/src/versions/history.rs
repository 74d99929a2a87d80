//! [`History`]: the versions of one document, and the rules for adding and removing them. It does no I/O.

use std::time::Duration;

use crdt::internal::sorted::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};
use sync_daemon_store::uptime::Uptime;

use super::{MAX_NAME_BYTES, MAX_NAMED, Reason, VersionError, VersionInfo, VersionPage, VersionQuery};

/// A version as it is stored, apart from its snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    /// Orders the versions of a document, whatever the clock does.
    pub(super) number: u64,
    /// The [digest](super::snapshot::digest) of the document's state, which names its snapshot.
    pub(super) state: String,
    /// The store's uptime when the version was saved. Backups and earlier releases leave it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) uptime_ms: Option<u64>,
    /// This must stay last, because the SQL function `sync_version_bytes` reads the size from the end of the JSON.
    pub(super) info: VersionInfo,
}

impl Entry {
    pub(super) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    pub(super) fn from_json(json: &[u8]) -> Option<Entry> {
        serde_json::from_slice(json).ok()
    }

    /// Whether the retention period of the document has ended for this version. As retention leaves automerge
    /// documents alone, it also leaves their versions.
    pub(super) fn has_expired(&self, period: Option<Duration>, uptime: &Uptime) -> bool {
        self.info.reason != Reason::Named
            && self.info.kind != "automerge"
            && period.is_some_and(|period| {
                uptime.has_passed(period, self.uptime_ms.unwrap_or(0), self.info.created_ms)
            })
    }
}

/// The versions of a document, newest first.
#[derive(Clone, Debug, Default)]
pub(super) struct History(Vec<Entry>);

impl History {
    pub(super) fn new(mut entries: Vec<Entry>) -> Self {
        entries.sort_unstable_by_key(|entry| std::cmp::Reverse(entry.number));
        History(entries)
    }

    pub(super) fn entries(&self) -> &[Entry] {
        &self.0
    }

    pub(super) fn contains(&self, entry: &Entry) -> bool {
        let newer = self.0.partition_point(|other| other.number > entry.number);
        self.0.iter().skip(newer).take_while(|other| other.number == entry.number).any(|other| other == entry)
    }

    /// The version with this id or name.
    pub(super) fn find(&self, id_or_name: &str) -> Result<&Entry, VersionError> {
        let wanted = id_or_name.trim();
        let is_wanted = |Entry { info, .. }: &&Entry| {
            info.id.eq_ignore_ascii_case(wanted) || info.name.as_deref() == Some(wanted)
        };
        let shown = || wanted.chars().take(MAX_NAME_BYTES).collect();
        self.0.iter().find(is_wanted).ok_or_else(|| VersionError::NotFound(shown()))
    }

    pub(super) fn page(&self, query: &VersionQuery) -> Result<VersionPage, VersionError> {
        let after = query.after.as_deref().map(str::parse::<u64>).transpose();
        let after = after.map_err(|_| VersionError::InvalidPage)?;
        let mut older = self.0.iter().filter(|entry| after.is_none_or(|after| entry.number < after));
        let page: Vec<_> = older.by_ref().take(query.limit.clamp(1, VersionQuery::MAX_LIMIT)).collect();
        let next = older.next().and(page.last()).map(|last| last.number.to_string());
        Ok(VersionPage { versions: page.into_iter().map(|entry| entry.info.clone()).collect(), next })
    }

    /// Whether a periodic version of this state would add nothing. A version from before a restore does not
    /// count, because it is withdrawn if the restore fails.
    pub(super) fn has_saved(&self, state: &str) -> bool {
        self.0.iter().any(|entry| entry.state == state && entry.info.reason != Reason::BeforeRestore)
    }

    /// Checks that this state can be saved under a name. Returns the version that has both already, if one does.
    pub(super) fn check_name(&self, name: &str, state: &str) -> Result<Option<&Entry>, VersionError> {
        match self.find(name) {
            Ok(same) if same.state == state && same.info.name.as_deref() == Some(name) => Ok(Some(same)),
            Ok(_) => Err(VersionError::NameTaken(name.to_owned())),
            Err(_) if self.saved_for(Reason::Named).count() >= MAX_NAMED => Err(VersionError::TooMany),
            Err(_) => Ok(None),
        }
    }

    /// Adds the newest version, with an id that is made of one of the `random` numbers.
    pub(super) fn add(
        &mut self,
        state: String,
        info: VersionInfo,
        mut random: impl FnMut() -> u64,
    ) -> VersionInfo {
        let id = loop {
            let id = format!("{:010x}", random() & 0xff_ffff_ffff);
            if self.find(&id).is_err() {
                break id;
            }
        };
        let number = self.0.first().map_or(1, |newest| newest.number.saturating_add(1));
        let info = VersionInfo { id, ..info };
        self.0.insert(0, Entry { number, state, info: info.clone(), uptime_ms: None });
        info
    }

    /// Records the uptime of the versions that were added since `stored`.
    pub(super) fn date_added(&mut self, stored: &History, uptime: &Uptime) {
        for entry in self.0.iter_mut().filter(|entry| entry.uptime_ms.is_none() && !stored.contains(entry)) {
            entry.uptime_ms = Some(uptime.now_ms());
        }
    }

    /// Gives the version with the id of `info` another state.
    pub(super) fn replace(&mut self, state: String, info: VersionInfo) {
        if let Some(entry) = self.0.iter_mut().find(|entry| entry.info.id == info.id) {
            (entry.state, entry.info) = (state, info);
        }
    }

    pub(super) fn remove_if(&mut self, mut is_removed: impl FnMut(&Entry) -> bool) {
        self.0.retain(|entry| !is_removed(entry));
    }

    /// Keeps only the newest of the versions that were saved for this reason.
    pub(super) fn prune(&mut self, reason: Reason, keep: usize) {
        let mut seen = 0;
        self.remove_if(|entry| {
            seen += usize::from(entry.info.reason == reason);
            entry.info.reason == reason && seen > keep
        });
    }

    /// The states that need a snapshot.
    pub(super) fn states(&self) -> SortedSet<&str> {
        self.0.iter().map(|entry| entry.state.as_str()).collect()
    }

    /// The size of the snapshots of the named versions, which counts toward quotas.
    pub(super) fn named_bytes(&self) -> u64 {
        let sizes: SortedMap<_, _> =
            self.saved_for(Reason::Named).map(|entry| (&entry.state, entry.info.bytes)).collect();
        sizes.into_values().fold(0, u64::saturating_add)
    }

    pub(super) fn saved_for(&self, reason: Reason) -> impl Iterator<Item = &Entry> {
        self.0.iter().filter(move |entry| entry.info.reason == reason)
    }
}

/// A name without the white space around it, if it is a valid one.
pub(super) fn valid_name(name: &str) -> Result<&str, VersionError> {
    let name = name.trim();
    let is_valid = (1..=MAX_NAME_BYTES).contains(&name.len()) && !name.contains(char::is_control);
    if is_valid { Ok(name) } else { Err(VersionError::InvalidName) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(reason: Reason, name: Option<&str>) -> VersionInfo {
        VersionInfo {
            id: String::new(),
            name: name.map(str::to_owned),
            reason,
            created_ms: 0,
            subject: None,
            kind: "doc".into(),
            version: String::new(),
            bytes: 10,
        }
    }

    #[test]
    fn an_id_never_equals_a_name() {
        let (mut history, mut numbers) = (History::default(), 1..);
        let mut random = || numbers.next().unwrap();
        history.add("a".into(), info(Reason::Named, Some("0000000002")), &mut random);
        assert_eq!(history.add("b".into(), info(Reason::Periodic, None), &mut random).id, "0000000003");
        assert!(matches!(history.check_name("0000000003", "b"), Err(VersionError::NameTaken(_))));
    }

    #[test]
    fn named_versions_are_limited_and_a_shared_snapshot_counts_once() {
        let entry = |n: usize| Entry {
            number: n as u64,
            state: (n % 2).to_string(),
            info: info(Reason::Named, Some(&format!("v{n}"))),
            uptime_ms: None,
        };
        let mut history = History::new((0..MAX_NAMED).map(entry).collect());
        assert_eq!(history.named_bytes(), 20);
        assert!(matches!(history.check_name("new", "0"), Err(VersionError::TooMany)));
        assert!(matches!(history.check_name("v2", "0"), Ok(Some(_))));
        history.remove_if(|entry| entry.number == 7);
        assert!(matches!(history.check_name("new", "0"), Ok(None)));
    }

    /// The stored form must stay readable.
    #[test]
    fn a_stored_entry_is_read() {
        let stored = r#"{"number":3,"state":"ab","info":{"id":"","name":null,"reason":"before_restore",
            "created_ms":0,"subject":null,"kind":"doc","version":"","bytes":10}}"#;
        let expected =
            Entry { number: 3, state: "ab".into(), info: info(Reason::BeforeRestore, None), uptime_ms: None };
        assert_eq!(Entry::from_json(stored.as_bytes()), Some(expected));
    }
}
