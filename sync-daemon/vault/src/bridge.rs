//! [`Bridge`]: follows the events of both stores, and decides which document to translate when.

mod admission;
mod delivery;
mod pair;
mod problems;

use std::time::Duration;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::DocId;
use crdt_vault::{CarrierId, Fault, Keyring, VaultError};
use sync_daemon_client::{DocQuery, Documents, Event as StoreEvent, PeerError};
use tokio::sync::broadcast::error::TryRecvError;
use tokio::sync::broadcast::{Receiver, Sender};
use tokio::time::Instant;

use crate::carriers::{Carriers, Entries};
use crate::error::Error;
use crate::event::{Cause, Event, Problem};
use crate::marks::Marks;
use crate::membership::Membership;
use crate::saved::Saved;
use pair::{Known, Outcome, Pair, Sides};
use problems::Problems;

/// How many documents keep their checked entries in memory. Others are checked again when they next change.
const MAX_PAIRS: usize = 64;
/// The pause after a store has failed.
const RETRY_AFTER: Duration = Duration::from_secs(5);

pub(crate) struct Bridge {
    documents: Documents,
    carriers: Carriers,
    membership: Membership,
    document_events: Receiver<StoreEvent>,
    carrier_events: Receiver<StoreEvent>,
    events: Sender<Event>,
    names: SortedMap<CarrierId, DocId>,
    /// The pairs in memory, the one that was used last at the end.
    pairs: Vec<(CarrierId, Pair)>,
    due: SortedMap<CarrierId, Instant>,
    members_due: Option<Instant>,
    /// Whether all documents have to be compared with their marks.
    must_scan: bool,
    marks: Marks,
    /// When the marks are saved, so that delivered edits do not count as unsent after a crash.
    marks_due: Option<Instant>,
    saved: Saved,
    problems: Problems,
    /// The carriers that have yet to be scrubbed for a new member.
    unscrubbed: SortedSet<CarrierId>,
    /// Whether the scrubbing for those who wait to be admitted has begun.
    is_admitting: bool,
}

impl Bridge {
    pub(crate) async fn new(
        documents: Documents,
        carriers: Carriers,
        membership: Membership,
        saved: Saved,
        events: Sender<Event>,
    ) -> Self {
        Bridge {
            document_events: documents.events(),
            carrier_events: carriers.client().events(),
            documents,
            carriers,
            membership,
            events,
            names: SortedMap::new(),
            pairs: Vec::new(),
            due: SortedMap::new(),
            members_due: Some(Instant::now()),
            must_scan: true,
            marks: saved.marks().await,
            marks_due: None,
            saved,
            problems: Problems::default(),
            unscrubbed: SortedSet::new(),
            is_admitting: false,
        }
    }

    pub(crate) async fn save_marks(&self) {
        self.saved.save_marks(&self.marks).await;
    }

    pub(crate) fn problems(&self) -> Vec<Problem> {
        self.problems.list()
    }

    /// Whether a problem has been found that may still pass by itself, or an admission is under way.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.problems.next_due().is_some() || self.has_applicant()
    }

    /// Does the work that is due, or all work if it `is_urgent`. Returns when there is more, unless an event comes first.
    pub(crate) async fn step(&mut self, is_urgent: bool) -> Option<Instant> {
        self.take_events();
        let now = Instant::now();
        if self.members_due.take_if(|due| is_urgent || *due <= now).is_some()
            && let Err(error) = self.change_members(|_| Ok(())).await
        {
            self.problems.set(self.carriers.members(), None, [Cause::Refused(error.to_string())]);
            self.members_due = Some(now + RETRY_AFTER);
        }
        // Nothing is sealed while a removal may be unread.
        if self.members_due.is_none() {
            self.must_scan = self.must_scan && self.scan().await.is_err();
            let due = self.due.iter().filter(|(_, due)| is_urgent || **due <= now).map(|(id, _)| *id);
            for id in Vec::from_iter(due) {
                self.update(id, is_urgent).await;
            }
        }
        // This fails only once the vault has been shut down.
        let _ = self.review_deliveries().await;
        // This is tried again for as long as somebody waits.
        let _ = self.advance_admission().await;
        if self.marks_due.take_if(|due| *due <= now).is_some() {
            self.save_marks().await;
        }
        for problem in self.problems.take_news() {
            self.emit(Event::Problem(problem));
        }
        let next = self.members_due.or_else(|| self.due.values().copied().min());
        let admission_due = self.has_applicant().then(|| now + admission::LOOK_EVERY);
        next.into_iter().chain(admission_due).chain(self.problems.next_due()).chain(self.marks_due).min()
    }

    pub(crate) async fn change_members<R>(
        &mut self,
        change: impl FnOnce(&mut Keyring) -> Result<R, VaultError>,
    ) -> Result<R, Error> {
        let before = self.membership.keyring();
        let updated = self.membership.update(change).await;
        let keyring = self.membership.keyring();
        for id in self.membership.take_deleted() {
            self.schedule(id, Instant::now());
        }
        if before.records().count() != keyring.records().count() {
            self.must_scan |= before.role() != keyring.role();
            self.review_problems();
            self.emit(Event::Members);
        }
        let (result, faults) = updated?;
        self.problems.set(
            self.carriers.members(),
            None,
            faults.into_iter().map(|(_, fault)| Cause::of(fault)),
        );
        Ok(result)
    }

    /// Forgets what has been reported. A writer also removes the entries and records with certain faults.
    pub(crate) async fn dismiss(&mut self, is_removed: fn(Fault) -> bool) -> Result<(), Error> {
        let keyring = self.membership.keyring();
        let reported = self.problems.dismiss();
        if keyring.check_writer().is_err() {
            return Ok(());
        }
        let ((), mut faults) = self.membership.update(|_| Ok(())).await?;
        faults.retain(|(_, fault)| is_removed(*fault));
        self.members_due = Some(Instant::now());
        if !faults.is_empty() {
            let keys = faults.into_iter().map(|(key, _)| key).collect();
            self.carriers.write(self.carriers.members(), Entries::new(), keys).await?;
        }
        for id in Vec::from_iter(reported.iter().filter_map(|name| self.carriers.id_of(name))) {
            self.update(id, false).await;
            let sides = Sides {
                documents: &self.documents,
                carriers: &self.carriers,
                membership: &mut self.membership,
            };
            if let Some((_, pair)) = self.pairs.last() {
                pair.clean(&sides, is_removed).await?;
            }
        }
        self.problems.dismiss();
        self.problems.accept(None);
        Ok(())
    }

    fn emit(&self, event: Event) {
        let _ = self.events.send(event); // the app need not listen
    }

    fn schedule(&mut self, id: CarrierId, at: Instant) {
        self.due.entry(id).and_modify(|due| *due = at.min(*due)).or_insert(at);
    }

    fn review_problems(&mut self) {
        for name in self.problems.carriers() {
            if let Some(id) = self.carriers.id_of(&name) {
                self.schedule(id, Instant::now());
            }
        }
    }

    fn take_events(&mut self) {
        loop {
            match self.document_events.try_recv() {
                Ok(event) => self.handle_document_event(event),
                Err(TryRecvError::Lagged(_)) => self.must_scan = true,
                Err(_) => break,
            }
        }
        loop {
            match self.carrier_events.try_recv() {
                Ok(event) => self.handle_carrier_event(event),
                Err(TryRecvError::Lagged(_)) => {
                    (self.must_scan, self.members_due) = (true, Some(Instant::now()))
                }
                Err(_) => break,
            }
        }
    }

    fn handle_document_event(&mut self, event: StoreEvent) {
        let (doc, event) = match event {
            StoreEvent::Changed { doc, novel, .. } => (doc.name(), Event::Changed { doc: doc.name(), novel }),
            StoreEvent::Deleted { doc } => (doc.name(), Event::Deleted { doc: doc.name() }),
            _ => return,
        };
        if let Some(id) = self.membership.keyring().carrier(doc.as_str()) {
            let pair = self.pairs.iter().find(|(other, _)| *other == id);
            self.schedule(id, pair.map_or_else(Instant::now, |(_, pair)| pair.next_seal()));
            self.names.insert(id, doc);
        }
        self.emit(event);
    }

    fn handle_carrier_event(&mut self, event: StoreEvent) {
        let doc_of = |carrier: &DocId| self.names.get(&self.carriers.id_of(carrier)?).cloned();
        match event {
            StoreEvent::Changed { doc, .. } | StoreEvent::Deleted { doc } => {
                match self.carriers.id_of(&doc) {
                    Some(id) => self.schedule(id, Instant::now()),
                    None => self.members_due = Some(Instant::now()),
                }
            }
            StoreEvent::Presence { doc, .. } => {
                doc_of(&doc).into_iter().for_each(|doc| self.emit(Event::Presence { doc }))
            }
            StoreEvent::Refused { doc, reason, .. } => {
                let id = self.carriers.id_of(&doc);
                self.problems.refuse(Problem {
                    doc: doc_of(&doc),
                    carrier: doc.name(),
                    cause: Cause::Refused(reason),
                });
                id.into_iter().for_each(|id| self.schedule(id, Instant::now()));
            }
            StoreEvent::Connected { .. } => self.problems.accept(None),
            StoreEvent::Acked { doc, .. } => self.problems.accept(Some(&doc.name())),
            StoreEvent::TurnedAway { reason, .. } => self.emit(Event::TurnedAway { reason }),
            _ => {}
        }
    }

    async fn carried_ids(&self) -> Result<Vec<CarrierId>, PeerError> {
        let names = list(self.carriers.client()).await?;
        Ok(names.iter().filter_map(|name| self.carriers.id_of(name)).collect())
    }

    /// Schedules the documents that have changed since they last agreed with their carriers.
    async fn scan(&mut self) -> Result<(), Error> {
        let keyring = self.membership.keyring();
        for doc in list(&self.documents).await? {
            self.names.extend(keyring.carrier(doc.as_str()).map(|id| (id, doc)));
        }
        let ids = self.carried_ids().await?.into_iter();
        for id in Vec::from_iter(ids.chain(self.names.keys().copied())) {
            let there = self.carriers.client().version(&self.carriers.name_of(id)?).await?;
            let here = match self.names.get(&id) {
                Some(doc) => Some(self.documents.version(doc).await?.fingerprint()),
                None => None,
            };
            if here.is_none_or(|here| self.marks.agreed(id) != Some((there.fingerprint(), here))) {
                self.schedule(id, Instant::now());
            }
        }
        Ok(())
    }

    async fn update(&mut self, id: CarrierId, is_urgent: bool) {
        self.due.remove(&id);
        let keyring = self.membership.keyring();
        // A device that has never been admitted can read nothing, and that is not a problem of any document.
        let (Ok(carrier), Some(_)) = (self.carriers.name_of(id), keyring.carrier("")) else { return };
        let kept = self.pairs.iter().position(|(other, _)| *other == id).map(|at| self.pairs.remove(at).1);
        let mut pair = kept.unwrap_or_else(|| Pair::new(id, carrier.clone()));
        if self.unscrubbed.contains(&id) {
            pair.scrub();
        }
        let known = Known {
            doc: self.names.get(&id).cloned(),
            delivered: self.marks.delivered(id),
            is_refused: self.problems.is_refused(&carrier),
            is_urgent,
        };
        let mut sides =
            Sides { documents: &self.documents, carriers: &self.carriers, membership: &mut self.membership };
        let outcome = pair.update(&mut sides, known).await;
        if outcome.is_ok() {
            self.unscrubbed.remove(&id);
        }
        let Outcome { causes, again, mark, sealed } = outcome.unwrap_or_else(|error| Outcome {
            causes: vec![Cause::Refused(error.to_string())],
            again: Some(Instant::now() + RETRY_AFTER),
            ..Outcome::default()
        });

        self.problems.set(&carrier, pair.doc(), causes);
        self.names.extend(pair.doc().map(|doc| (id, doc.clone())));
        mark.into_iter().for_each(|mark| self.marks.agree(id, mark));
        sealed.into_iter().for_each(|events| self.marks.seal(id, events));
        again.into_iter().for_each(|at| self.schedule(id, at));
        if self.pairs.len() == MAX_PAIRS {
            self.pairs.remove(0);
        }
        self.pairs.push((id, pair));
    }
}

/// The names of all documents in a store, also of deleted ones.
async fn list(documents: &Documents) -> Result<Vec<DocId>, PeerError> {
    let (mut names, mut query) = (Vec::new(), DocQuery::default());
    query.limit = DocQuery::MAX_LIMIT;
    loop {
        let page = documents.list_docs(&query).await?;
        names.extend(page.docs.iter().filter_map(|doc| doc.name.parse().ok()));
        let Some(next) = page.next else { return Ok(names) };
        query.after = next;
    }
}
