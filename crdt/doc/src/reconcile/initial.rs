//! [`Doc::initialize`]: gives a document its initial content, once for all replicas.
//!
//! Each value under a key is a part with a [derived id](crate::graph::derived) of its own, and a map is a part without its
//! entries. Two versions of an app therefore share the parts in which they agree, and the version of a document tells
//! which keys have ever been given initial content.

mod records;
mod twins;

use crdt_core::{Delta, ReplicaId, Replicated, VersionVector};
use serde::Serialize;

use super::shape::Shape;
use super::writer::initial_type::{container_type, has_plain_initial_value, type_note};
use super::writer::{create, leaf};
use crate::api::doc::Doc;
use crate::api::doc::derived::{declaration, derive, derive_in};
use crate::api::edit::MapMut;
use crate::graph::derived::Purpose;
use crate::state::State;
use crate::state::generation::Generation;
use crate::state::initial::{InitialContent, family_of_key};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::convert::node::{Entries, ListKind, Node};
use crate::value::convert::serialize::to_node;
use crate::value::convert::{ValueError, ValueErrorKind};
use records::{Record, Records};

/// The most parts of initial content. Each adds a writer to the document.
const MAX_PARTS: usize = 10_000;

impl Doc {
    /// Gives the document its initial content, which is a struct or a map. Returns whether that wrote anything.
    ///
    /// Call it at every start. Any number of replicas can do so without having synced: the content appears once, and
    /// every edit of it wins, including its deletion. A key is left alone if it has a value, has been deleted, or has
    /// had initial content before.
    ///
    /// A later version of an app can add keys, at any depth of maps. If it changes the value of a key, documents that
    /// have the old value keep it. If two replicas start from different values before they sync, one of them
    /// wins.
    ///
    /// A device may initialize a list, set, text or counter that others have filled without this content. After the
    /// sync, the key has both, which is a conflict with [`Rule::InitialContent`](crate::Rule::InitialContent). The next
    /// call on any replica withdraws the initial content that is not in use, and keeps every edit. If two versions
    /// of one initial record are both in use, it unites them.
    ///
    /// The content is not an edit of this replica. Subscribers see it as a remote change, and it cannot be undone.
    ///
    /// # Errors
    /// Those of [`put_value`](MapMut::put_value), and content that has more than 10,000 keys outside lists. Nothing is
    /// written then.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let content = serde_json::json!({"name": "Untitled", "columns": ["To do", "Done"]});
    /// let [mut alice, mut bob] = [1, 2].map(|id| Doc::new(ReplicaId::from_u128(id)));
    /// alice.initialize(&content)?;
    /// alice.transact(1_000, |tx| tx.put("name", "Acme"));
    /// bob.initialize(&content)?;
    /// alice.merge(&bob)?;
    /// assert_eq!(alice.to_string(), r#"{"columns":["To do","Done"],"name":"Acme"}"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn initialize<T: Serialize + ?Sized>(&mut self, content: &T) -> Result<bool, ValueError> {
        self.initialize_with(content, &Shape::new())
    }

    /// Like [`initialize`](Self::initialize), with a `shape` that names sets, and the containers inside lists. Any other
    /// text, counter or flag starts as a plain value, from which its first edit continues.
    ///
    /// With a [declared](Shape::declared) shape, list elements with one id are one record in all versions of an app, and
    /// a later version can add fields to it. Such records and their fields count towards the limit on keys.
    ///
    /// # Errors
    /// Those of [`initialize`](Self::initialize) and [`reconcile_with`](MapMut::reconcile_with).
    pub fn initialize_with<T: Serialize + ?Sized>(
        &mut self,
        content: &T,
        shape: &Shape,
    ) -> Result<bool, ValueError> {
        initialize(self, to_node(content)?, shape)
    }
}

fn initialize(doc: &mut Doc, mut content: Node, shape: &Shape) -> Result<bool, ValueError> {
    shape.apply(&mut content)?;
    content.check_depth(0)?;
    let Node::Map(entries, ..) = &content else { return Err(ValueErrorKind::NotAMap.into()) };
    let records = if shape.is_declared() { Records::of(entries) } else { Records::default() };
    if count_parts(entries) + records.parts() > MAX_PARTS {
        return Err(ValueErrorKind::TooManyKeys { limit: MAX_PARTS }.into());
    }
    let mut missing = Missing {
        state: doc.state(),
        known: InitialContent::of(doc.state()),
        records,
        parts: Vec::new(),
        withdrawals: Vec::new(),
    };
    if shape.is_declared() && !doc.is_declared() {
        missing.parts.push(declaration());
    }
    missing.add(&Path::default(), "", entries);
    doc.state().check()?;
    let Missing { parts, withdrawals, .. } = missing;
    let refused =
        |error| ValueError::from(ValueErrorKind::Invalid(format!("the content cannot be added: {error}")));
    withdrawals.iter().try_for_each(|events| doc.apply(events).map(drop)).map_err(refused)?;
    if parts.is_empty() {
        return Ok(!withdrawals.is_empty());
    }
    // One delta has all parts, so that subscribers see one change.
    let mut all = Doc::new(ReplicaId::MIN);
    parts.iter().try_for_each(|part| all.add_derived(part)).map_err(refused)?;
    doc.apply(&all.events_since_start()).map_err(refused)?;
    Ok(true)
}

fn count_parts(entries: &Entries) -> usize {
    entries.values().map(|node| 1 + divisible(node).map_or(0, count_parts)).sum()
}

/// The entries of a node, if each of them is a part. The fields of an enum belong together.
fn divisible(node: &Node) -> Option<&Entries> {
    match node {
        Node::Map(entries, ..) if !node.is_indivisible() => Some(entries),
        _ => None,
    }
}

/// Collects the parts that a document should get, and the withdrawals of those that it should lose.
struct Missing<'a> {
    state: &'a State,
    known: InitialContent<'a>,
    records: Records,
    parts: Vec<Delta>,
    withdrawals: Vec<Delta>,
}

impl Missing<'_> {
    /// `above` is the pointer of the map without its indexes.
    fn add(&mut self, map: &Path, above: &str, entries: &Entries) {
        for (key, node) in entries {
            // All replicas have to write to the same generation, and a later one is the work of an edit.
            if Generation::greatest(self.state.children(map), key) != Generation::FIRST {
                continue;
            }
            let inner = map.child(Key::new(key.as_str(), ContainerType::Map));
            let family = family_of_key(Purpose::Initial, map, key);
            let shown = self.state.shown(map, &Name::from(key.as_str())).map(|shown| shown.ty);
            let is_new =
                shown.is_none() && self.known.authors(map, key).is_empty() && !self.was_edited(map, key);
            let keys = records::keys_below(above, key);
            if let Some(records) = self.records.in_list(&keys, node) {
                if is_new {
                    self.parts.push(records::placements(map, key, &records));
                }
                self.add_records(&keys, &records, is_new);
            } else if is_new {
                self.parts
                    .push(derive(family, &VersionVector::new(), &|tx| write(tx, map.keys(), key, node)));
            }
            if let Node::Scalar(plain, kind) = node
                && let Some(ty) = container_type(*kind).filter(|_| *plain != "".into())
                && (is_new || has_plain_initial_value(self.state, map, key))
            {
                let note = type_note(&map.child(Key::new(key.as_str(), ty)));
                self.parts.extend(Some(note).filter(|note| !note.is_known_to(self.state.version())));
            }
            self.withdraw(map, key);
            if let Some(entries) = divisible(node).filter(|_| is_new || shown == Some(ContainerType::Map)) {
                self.add(&inner, &keys, entries);
            }
        }
    }

    fn add_records(&mut self, keys: &str, records: &[Record<'_>], is_new_list: bool) {
        for (home, fields) in records {
            if self.state.initial_record_at(home).is_some() {
                // One that has given way needs no new fields, and its lists have been dealt with as a part of it.
                if self.state.shows(home) {
                    self.add(home, keys, fields);
                }
            } else if is_new_list {
                self.parts.push(records::existence(home));
                self.add(home, keys, fields);
            }
        }
    }

    fn withdraw(&mut self, map: &Path, key: &str) {
        let (copies, mut edits) = twins::copies(self.state, &self.known, map, key);
        self.withdrawals.extend(copies);
        edits.extend(self.known.withdrawals(map, key));
        if !edits.is_empty() {
            let family = family_of_key(Purpose::Withdrawal, map, key);
            self.withdrawals
                .push(derive_in(family, self.state, &|tx| edits.iter().for_each(|edit| tx.withdraw(edit))));
        }
    }

    /// Whether a key that shows nothing has had a text or list.
    fn was_edited(&self, map: &Path, key: &str) -> bool {
        let texts = [ContainerType::Text, ContainerType::List].map(|ty| map.child(Key::new(key, ty)));
        texts.iter().any(|path| {
            self.state.texts().get(path).is_some_and(|text| text.is_written())
                || !self.known.placers(path).is_empty()
        })
    }
}

/// Writes one part into an empty document.
fn write(map: &mut MapMut<'_>, above: &[Key], key: &str, node: &Node) {
    if let Some((first, rest)) = above.split_first() {
        return write(&mut MapMut(map.0.child(first.clone())), rest, key, node);
    }
    if divisible(node).is_some() {
        map.create_map(key);
        return;
    }
    match node.as_scalar() {
        // A text, counter or flag would hide the plain value that another replica has written. Its first edit makes one.
        Some(plain) if *plain != "".into() => map.put(key, plain.clone()),
        _ => create::create(map, key, node),
    }
    // A collection stays when its initial entries have been removed.
    if matches!(node, Node::List(_, kind) if !matches!(kind, ListKind::Tuple)) {
        leaf::show_as_list_when_empty(map, key);
    }
}
