//! The catalogue: looks up the names and versions of evicted documents, in the tables and the memtable.

use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::reconcile::{Item, Total, VersionHash};
use crdt::sync::{Catalogue, Config, DocId, Entry, Page};

use super::memtable::Logged;
use super::tables::shared::SharedDatabase;
use super::tables::{self, Found, INDEX, fingerprints};
use super::{Error, RESET, StoreState, reading};
use crate::lanes::lane;

/// The documents in the store that a lane serves.
#[derive(Debug)]
pub(super) struct StoreCatalogue {
    pub(super) db: Arc<SharedDatabase>,
    pub(super) state: Arc<StoreState>,
    pub(super) lane: u8,
    pub(super) config: Config,
}

impl StoreCatalogue {
    fn serves(&self, doc: &DocId) -> bool {
        lane(doc) == self.lane && self.config.carries(doc)
    }

    /// Combines the log's documents with those of the tables. The log must be read first: what is moved into the tables meanwhile
    /// is then seen twice, rather than missed. Unreadable documents count as absent.
    fn join(
        &self,
        mut logged: SortedMap<DocId, Logged>,
        rows: impl FnOnce() -> Result<Vec<Found>, Error>,
    ) -> Result<Vec<Entry>, Error> {
        let rows = rows()?;
        let mut entries = Vec::with_capacity(rows.len() + logged.len());
        for (doc, row) in rows {
            let (kind, version) = match logged.remove(&doc) {
                Some(logged) if logged.continues(row.kind) => {
                    (row.kind, row.version.merged(&logged.version()))
                }
                Some(logged) => (logged.kind, logged.version()),
                None => (row.kind, row.version),
            };
            entries.push((doc, kind, version));
        }
        entries.extend(logged.into_iter().map(|(doc, logged)| (doc, logged.kind, logged.version())));
        entries.retain(|(doc, kind, _)| *kind != RESET && self.serves(doc));
        Ok(entries)
    }

    /// Reads something. An error is final for the store.
    fn read<R>(&self, work: impl FnOnce() -> Result<R, Error>) -> io::Result<R> {
        reading(work).map_err(|error| {
            self.state.fail_in_tables(&error);
            io::Error::other(error)
        })
    }
}

impl Catalogue for StoreCatalogue {
    fn find(&self, doc: &DocId) -> io::Result<Option<Entry>> {
        if !self.serves(doc) {
            return Ok(None);
        }
        let logged = self.state.memtable().get(doc).map(|logged| (doc.clone(), logged));
        let row = || Ok(Vec::from_iter(tables::find(&self.db.get(), doc)?));
        self.read(|| Ok(self.join(logged.into_iter().collect(), row)?.pop()))
    }

    fn between(&self, prefix: &str, places: RangeInclusive<u64>) -> io::Result<Vec<Entry>> {
        let there = |doc: &DocId| places.contains(&doc.name_hash()) && doc.as_str().starts_with(prefix);
        let logged = self.state.memtable().select(self.lane, there);
        self.read(|| self.join(logged, || tables::between(&self.db.get(), self.lane, prefix, places)))
    }

    fn beginning(&self, prefix: &str, after: &str) -> io::Result<Page> {
        let from_there = |doc: &DocId| doc.as_str().starts_with(prefix) && doc.as_str() > after;
        let mut logged = self.state.memtable().select(self.lane, from_there);
        self.read(|| {
            let (rows, next) = tables::beginning(&self.db.get(), self.lane, prefix, after)?;
            if let Some(last) = &next {
                logged.retain(|doc, _| doc.as_str() <= last.as_str());
            }
            Ok((self.join(logged, || Ok(rows))?, next))
        })
    }

    fn totals(&self, prefix: &str, but: &[&DocId]) -> io::Result<Option<Vec<(u64, Total)>>> {
        let inside = |doc: &DocId| lane(doc) == self.lane && doc.as_str().starts_with(prefix);
        let (logged, but) =
            (self.state.memtable().select(self.lane, inside), SortedSet::from_iter(but.iter().copied()));
        // These do not count as they are in the tables.
        let changed: SortedSet<DocId> = logged.keys().chain(but.iter().copied()).cloned().collect();
        let mut totals = None;
        let take_out = || {
            let (tx, mut rows) = (self.db.begin_read()?, Vec::new());
            totals = fingerprints::totals(&tx, prefix, self.lane)?;
            let (Some(totals), index) = (&mut totals, INDEX.read(&tx)?) else { return Ok(rows) };
            for doc in &changed {
                rows.extend(tables::find_in(&index, doc.as_str())?);
            }
            for (doc, row) in &rows {
                row.item(doc).iter().for_each(|item| totals.entry(doc.bucket()).or_default().take(item));
            }
            Ok(rows)
        };
        let now = self.read(|| self.join(logged, take_out))?;
        let Some(mut totals) = totals else { return Ok(None) };
        for (doc, kind, version) in now.iter().filter(|(doc, ..)| !but.contains(doc)) {
            totals.entry(doc.bucket()).or_default().add(&Item::new(doc, *kind, VersionHash::of(version)));
        }
        Ok(Some(totals.into_iter().filter(|(_, total)| total.count > 0).collect()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crdt::sync::sketch::Sketch;
    use crdt::sync::{Fleet, Interest, Kind, Role};
    use crdt::{Replicated, VersionVector};

    use super::super::tests::{committed, id, read, record};
    use super::super::{Listed, Store};
    use super::*;
    use crate::embedded::recovery::quarantine::Report;
    use crate::lanes::LANES;
    use crate::storage::Record;

    fn beginning(lane: &Arc<dyn Catalogue>) -> Vec<Entry> {
        let (mut all, mut next) = (vec![], Some(String::new()));
        while let Some(after) = next {
            let (rows, more) = lane.beginning("", &after).unwrap();
            all.extend(rows);
            next = more;
        }
        all
    }

    /// The totals of a folder must be those of its documents, also without some of them. Returns whether there are any.
    fn has_totals(store: &Store, config: &Config, folder: &str) -> bool {
        (0..LANES).map(|lane| store.catalogue(lane, config)).all(|lane| {
            let docs = lane.between(folder, 0..=u64::MAX).unwrap();
            let (but, rest) = docs.split_at(docs.len() / 3);
            let mut right = fingerprints::Totals::new();
            for (doc, kind, version) in rest {
                right.entry(doc.bucket()).or_default().add(&Item::new(doc, *kind, VersionHash::of(version)));
            }
            let totals = lane.totals(folder, &but.iter().map(|entry| &entry.0).collect::<Vec<_>>()).unwrap();
            totals.inspect(|totals| assert_eq!(*totals, Vec::from_iter(right), "{folder}")).is_some()
        })
    }

    /// What all lanes report together, asked in each way; it must equal the list at the next start.
    fn all(store: &Store, config: &Config) -> Vec<Entry> {
        let lanes: Vec<_> = (0..LANES).map(|lane| store.catalogue(lane, config)).collect();
        let mut all: Vec<Entry> =
            lanes.iter().flat_map(|lane| lane.between("", 0..=u64::MAX).unwrap()).collect();
        let mut named: Vec<Entry> = lanes.iter().flat_map(beginning).collect();
        all.sort_by(|a, b| a.0.cmp(&b.0));
        named.sort_by(|a, b| a.0.cmp(&b.0));
        assert_eq!(all, named);
        for entry in &all {
            let found: Vec<Entry> = lanes.iter().filter_map(|lane| lane.find(&entry.0).unwrap()).collect();
            assert_eq!(found, std::slice::from_ref(entry));
            let place = entry.0.name_hash();
            let there = lanes.iter().flat_map(|lane| lane.between(entry.0.as_str(), place..=place).unwrap());
            assert_eq!(there.collect::<Vec<_>>(), std::slice::from_ref(entry));
        }
        all
    }

    /// Waits until a record is in the catalogue. [`all`] compares several reads, so it must not race with a write.
    async fn wait_for(store: &Store, config: &Config, doc: &DocId, kind: Kind) {
        let catalogue = store.catalogue(usize::from(lane(doc)), config);
        while catalogue.find(doc).unwrap().is_none_or(|entry| entry.1 != kind) {
            crate::platform::runtime::sleep(Duration::from_millis(1)).await;
        }
    }

    fn listed(docs: &[Listed]) -> Vec<Entry> {
        let mut all: Vec<Entry> =
            docs.iter().map(|row| (row.doc.clone(), row.kind, row.version.clone())).collect();
        all.sort_by(|a, b| a.0.cmp(&b.0));
        all
    }

    /// What was reported durable is found at its latest version and kind: in the log, on its way into the tables, and in them.
    #[tokio::test]
    async fn the_catalogue_finds_durable_documents_in_the_log_and_the_tables() {
        let dir = tempfile::tempdir().unwrap();
        let config = Config::new(id(1), "n1", Role::Daemon);
        let mut docs: Vec<(DocId, crdt::Doc)> =
            (0..300).map(|n| (format!("notes/{n}").parse().unwrap(), crdt::Doc::new(id(1)))).collect();
        for round in 0..5 {
            let opened = Store::open(dir.path()).unwrap();
            assert_eq!(all(&opened.store, &config), listed(&opened.docs()));
            assert_eq!(opened.docs().len(), if round == 0 { 0 } else { 300 });
            for n in 0..20 {
                for (doc, content) in &mut docs {
                    opened.store.append(Record { doc: doc.clone(), ..record(content, n) }).await;
                }
            }
            let last = docs.last().unwrap().1.version().clone();
            let (doc, of) = (&docs.last().unwrap().0, usize::from(lane(&docs.last().unwrap().0)));
            while opened.store.catalogue(of, &config).find(doc).unwrap().is_none_or(|entry| entry.2 != last) {
                crate::platform::runtime::sleep(Duration::from_millis(1)).await;
            }
            let found = all(&opened.store, &config);
            assert!(has_totals(&opened.store, &config, "") && !has_totals(&opened.store, &config, "note"));
            assert!(has_totals(&opened.store, &config, "notes/") || round == 0);
            assert!(
                found.iter().map(|entry| &entry.2).eq(found
                    .iter()
                    .map(|(doc, _, _)| { docs.iter().find(|(of, _)| of == doc).unwrap().1.version() }))
            );
            drop(opened.store);
            opened.threads.ended().await;
        }
    }

    #[tokio::test]
    async fn the_catalogue_lists_tombstones_and_omits_unserved_or_quarantined_documents() {
        let dir = tempfile::tempdir().unwrap();
        let config = Config::new(id(1), "n1", Role::Daemon);
        let opened = Store::open(dir.path()).unwrap();
        let mut doc = crdt::Doc::new(id(1));
        opened.store.append(record(&mut doc, 1)).await;
        let spans = vec![crdt::Span { replica: id(2), after: 0, to: 1 }];
        let delta = Arc::new(crdt::Delta { spans, ..crdt::Delta::default() });
        opened
            .store
            .append(Record { kind: Kind::DELETED, delta, doc: "d".parse().unwrap(), stamp: None })
            .await;
        committed(&opened.store).await;
        wait_for(&opened.store, &config, &"d".parse().unwrap(), Kind::DELETED).await;
        let version: VersionVector = [(id(2), 1)].into_iter().collect();
        assert_eq!(all(&opened.store, &config)[0].2, version);
        assert!(read(&opened.store, "d").await.is_some() && has_totals(&opened.store, &config, ""));
        let notes = Interest { prefixes: vec!["notes/".into()], names: vec![] };
        assert_eq!(all(&opened.store, &Config { interest: notes, ..config.clone() }), []);
        let deleted = all(&opened.store, &config);
        let other = Record { doc: "other".parse().unwrap(), ..record(&mut crdt::Doc::new(id(1)), 1) };
        opened.store.append(other.clone()).await;
        wait_for(&opened.store, &config, &other.doc, other.kind).await;
        assert_eq!(all(&opened.store, &config).len(), 2);
        opened.store.state.quarantine(other.doc.clone(), Report::new("as a test", other.version()));
        assert_eq!(all(&opened.store, &config), deleted);
        assert!(has_totals(&opened.store, &config, ""));
    }

    /// A start in a fleet went through all documents to make its sketches.
    #[tokio::test]
    async fn sketches_are_kept_for_the_fleet_of_the_last_start() {
        let dir = tempfile::tempdir().unwrap();
        let [ours, other] = ["ours", "other"].map(|secret| Some(Fleet::of(secret)));
        let mut doc = crdt::Doc::new(id(1));
        for (n, fleet) in (0..).zip([None, ours, ours, other, None, other, other]) {
            let opened = Store::open(dir.path()).unwrap();
            let mut right: Vec<Sketch> =
                fleet.iter().flat_map(|fleet| vec![Sketch::new(*fleet); LANES]).collect();
            for Listed { doc, kind, version, .. } in opened.docs() {
                let item = Item::new(&doc, kind, VersionHash::of(&version));
                right.get_mut(usize::from(lane(&doc))).into_iter().for_each(|sketch| sketch.add(item));
            }
            assert!(opened.store.sketches(fleet).unwrap() == right, "start {n}");
            opened.store.append(record(&mut doc, n)).await;
            let name = format!("new/{n}").parse().unwrap();
            opened.store.append(Record { doc: name, ..record(&mut crdt::Doc::new(id(2)), n) }).await;
            opened.close().await;
        }
    }
}
