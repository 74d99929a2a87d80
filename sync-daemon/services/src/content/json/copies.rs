//! Finds the edits that a merge would leave behind in the original of a copy.
//!
//! To move, wrap or retype something, a writer or an editor often has to delete it and insert a copy. What the other
//! side does to the original meanwhile is then lost, although nobody meant to delete it. No kind of document records
//! that something is a copy, so [`find_copied`] recognizes one by its id or its words.

mod names;

use crdt::doc::{AnyDoc, Value};
use crdt::internal::find_copied;
use crdt::internal::sorted::SortedMap;
use crdt::{Replicated, VersionVector};

use self::names::Names;
#[cfg(feature = "gateways")]
use super::super::automerge::branches as automerge;
#[cfg(feature = "gateways")]
use super::{super::deep::on_large_stack, target::invalid};
use super::{JsonError, JsonErrorKind};

/// What one of two concurrent states has done since their base.
#[derive(Default)]
pub(in crate::content) struct Branch {
    pub(in crate::content) inserted: Vec<Value>,
    /// What it has deleted, and the other has edited. Of what both have deleted, only the outermost values are here.
    pub(in crate::content) contested: Vec<Value>,
}

/// The maps, lists and texts in a document, by names that stay the same while others change around them.
pub(in crate::content) type Containers = SortedMap<String, Container>;

pub(in crate::content) struct Container {
    /// The name of the container around it. That of the root is empty.
    pub(in crate::content) parent: String,
    pub(in crate::content) value: Value,
}

/// What has to be read of a base before it is edited.
pub(super) struct Before {
    #[cfg_attr(not(feature = "gateways"), allow(dead_code))]
    version: VersionVector,
    containers: Containers,
    names: Names,
    #[cfg(feature = "gateways")]
    heads: Vec<::automerge::ChangeHash>,
}

impl Before {
    /// `may_move` says that either of the later states may have real moves.
    pub(super) fn of(base: &mut AnyDoc, may_move: bool) -> Result<Self, JsonError> {
        Ok(Before {
            version: base.version().clone(),
            containers: containers(base, &Names::default())?,
            names: base.as_doc().filter(|_| may_move).map(Names::of).unwrap_or_default(),
            #[cfg(feature = "gateways")]
            heads: base.as_automerge_mut().map(|doc| doc.edit(|doc| doc.get_heads())).unwrap_or_default(),
        })
    }

    /// Refuses to merge the edited base into a document if either has copied something that the other has changed.
    pub(super) fn check(&self, edited: &mut AnyDoc, doc: &mut AnyDoc) -> Result<(), JsonError> {
        let [ours, theirs] = self.branches(edited, doc)?;
        if let Some(original) = find_copied(&ours.contested, &ours.inserted) {
            return Err(conflict(&format!(
                "this write can move or retype {original} only by copying it, and others have changed it since the base"
            )));
        }
        match find_copied(&theirs.contested, &theirs.inserted) {
            Some(original) => Err(conflict(&format!(
                "this write changes {original}, which others have moved or replaced with a copy since the base"
            ))),
            None => Ok(()),
        }
    }

    fn branches(&self, edited: &mut AnyDoc, doc: &mut AnyDoc) -> Result<[Branch; 2], JsonError> {
        #[cfg(feature = "gateways")]
        if let (AnyDoc::Yjs(edited), AnyDoc::Yjs(doc)) = (&*edited, &*doc) {
            let branches = on_large_stack(|| edited.branches(doc, &self.version)).map_err(invalid)?;
            let convert = |crdt::internal::Branch { inserted, contested }| Branch { inserted, contested };
            return Ok(branches.map(|branches| branches.map(convert)).unwrap_or_default());
        }
        let (ours, theirs) = (containers(edited, &self.names)?, containers(doc, &self.names)?);
        #[cfg_attr(not(feature = "gateways"), allow(unused_mut))]
        let mut branches = [self.branch(&ours, &theirs), self.branch(&theirs, &ours)];
        #[cfg(feature = "gateways")]
        if let (AnyDoc::Automerge(edited), AnyDoc::Automerge(doc)) = (edited, doc) {
            let texts = [&mut *edited, &mut *doc].map(|doc| automerge::TextEdits::since(doc, &self.heads));
            if automerge::TextEdits::displace_typing(&texts, [edited, doc])? {
                return Err(conflict(
                    "this write starts a block where others have typed since the base, and automerge would put their \
                     text into that block",
                ));
            }
            automerge::TextEdits::add_to(&texts, &mut branches);
        }
        Ok(branches)
    }

    fn branch(&self, own: &Containers, other: &Containers) -> Branch {
        let mut branch = Branch::default();
        let has = |containers: &Containers, name: &str| name.is_empty() || containers.contains_key(name);
        for (name, Container { parent, value }) in self.containers.iter().filter(|(name, _)| !has(own, name))
        {
            let is_contested = match other.get(name) {
                Some(now) => now.value != *value,
                None => has(own, parent) || has(other, parent),
            };
            if is_contested {
                branch.contested.push(value.clone());
            }
        }
        for (name, Container { parent, value }) in own {
            if !has(&self.containers, name) && has(&self.containers, parent) {
                branch.inserted.push(value.clone());
            }
        }
        branch
    }
}

fn conflict(cause: &str) -> JsonError {
    JsonError::new(JsonErrorKind::Conflict, format!("{cause}; read the document again"))
}

/// Yjs has other means, and so no containers here.
fn containers(doc: &AnyDoc, names: &Names) -> Result<Containers, JsonError> {
    match doc {
        AnyDoc::Doc(doc) => Ok(names.containers(doc)),
        #[cfg(feature = "gateways")]
        AnyDoc::Automerge(doc) => Ok(automerge::containers(doc)?),
        _ => Ok(Containers::new()),
    }
}
