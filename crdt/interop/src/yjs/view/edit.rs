//! Changes a Yjs document so that its rich view has a given value.
//!
//! The differences become a [`Script`], which the caller runs with a Yjs library. The library sees only stand-ins for
//! the items of the types that change, and numbers for the new content. It therefore parses no bytes of a peer, and
//! cannot re-encode a value.
//!
//! | file | contents |
//! |---|---|
//! | `planner.rs` | which types are edited in place, and how a new one is made |
//! | `originals.rs`, `examples.rs` | the old values from which a new one takes its types |
//! | `lists.rs`, `text.rs` | the edits of arrays and XML content, and of texts |
//! | `align.rs` | which new child continues which old one |
//! | `mark_keys.rs` | the keys under which editors expect their marks |
//! | `input.rs` | the checks of deltas and ProseMirror nodes |
//! | `plain.rs` | comparing and encoding plain values |
//! | `stage.rs` | the stand-ins, and the way back from the library's update |

mod align;
mod examples;
mod input;
mod lists;
mod mark_keys;
mod originals;
mod plain;
mod planner;
mod stage;
mod text;

use std::collections::BTreeMap;
use std::fmt;

use crdt_core::ReplicaId;
use crdt_core::internal::sorted::SortedMap;
use crdt_doc::Value;
use crdt_doc::internal::escape_key;

use super::super::YjsDoc;
use super::super::block;
use super::View;
use super::rich::Presenter;
use super::tree::{self, Form, Node, Part};
use super::typed::Label;
use planner::Planner;
pub use stage::{Op, Script, Step};

/// Where parts of the new value come from, by their JSON pointers without [labels](is_label). All other parts are
/// matched by their content.
#[derive(Debug, Default)]
pub struct Sources {
    /// For an array, the old index of each element that stays in its place.
    pub lists: SortedMap<String, Vec<Option<usize>>>,
    /// For a moved or copied value, the keys that lead to its original.
    pub copies: SortedMap<String, Vec<String>>,
}

/// An edit was refused, and the document is unchanged.
#[derive(Debug)]
pub struct Refusal {
    /// The JSON pointer of the value that is at fault, or an empty string.
    pub path: String,
    /// What is wrong.
    pub reason: String,
}

impl Refusal {
    fn new(reason: impl ToString) -> Self {
        Refusal { path: String::new(), reason: reason.to_string() }
    }

    /// Puts a key in front of the path.
    fn under(self, key: impl ToString) -> Self {
        Refusal { path: format!("/{}{}", escape_key(&key.to_string()), self.path), ..self }
    }
}

/// Whether a key of the typed view only says what the shared type under it is.
pub fn is_label(key: &str) -> bool {
    Label::named(key).is_some()
}

/// The shared types of a document. All methods recurse as deeply as it is nested.
pub struct Reading<'a> {
    doc: &'a YjsDoc,
    view: View<'a>,
    roots: SortedMap<&'a str, Node<'a>>,
    has_all_marks: bool,
    has_text_in_elements: bool,
    own_text_form: Form,
}

impl fmt::Debug for Reading<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reading").field("version", &self.doc.version).finish_non_exhaustive()
    }
}

impl<'a> Reading<'a> {
    /// Orders the items of a document.
    ///
    /// # Errors
    /// That takes too long.
    pub fn of(doc: &'a YjsDoc) -> Result<Self, Refusal> {
        Reading::in_form(doc, Form::Xml)
    }

    /// The reading in which the elements of Yjs 14 editors have a `delta` in place of their `content`. `None` if the
    /// document has no such element.
    pub fn with_deltas(&self) -> Option<Self> {
        if !self.has_text_in_elements {
            return None;
        }
        Reading::in_form(self.doc, Form::Mixed).ok()
    }

    fn in_form(doc: &'a YjsDoc, own_text_form: Form) -> Result<Self, Refusal> {
        let view = View::of(doc)
            .ok_or_else(|| Refusal::new("the document has too many concurrent insertions at one position"))?;
        let mut builder = tree::Builder::new(&view);
        builder.own_text_form = own_text_form;
        let roots = view.root_names().map(|(name, root)| (name, builder.root(root))).collect();
        let (has_all_marks, has_text_in_elements) = (builder.has_all_marks(), builder.has_text_in_elements());
        Ok(Reading { doc, view, roots, has_all_marks, has_text_in_elements, own_text_form })
    }

    /// The rich or the typed view of the root with this name.
    pub fn root(&self, name: &str, is_typed: bool) -> Option<Value> {
        let presenter = if is_typed { Presenter::Typed(&self.view) } else { Presenter::Rich };
        Some(presenter.part(Part::Node(self.roots.get(name)?.clone())))
    }

    /// The names of the root types.
    pub fn root_names(&self) -> impl Iterator<Item = &'a str> {
        self.roots.keys().copied()
    }

    /// Makes the document in which the root types have the content of `roots`, and the others are empty. `None` if
    /// that is this one. `run` returns the update that a script makes.
    ///
    /// The new items belong to the [`client`] for `name` and the document's author.
    ///
    /// # Errors
    /// The value is not a view that the document can have, or `run` has failed.
    pub fn reconcile(
        &self,
        roots: &BTreeMap<String, Value>,
        sources: &Sources,
        name: &str,
        run: impl FnOnce(&Script) -> Result<Vec<u8>, String>,
    ) -> Result<Option<YjsDoc>, Refusal> {
        let mut stage = Planner::new(self, sources).plan(roots)?;
        if stage.is_empty() && !self.doc.version.is_empty() {
            return Ok(None);
        }
        if !self.has_all_marks {
            return Err(Refusal::new("the document has more formatting than its rich view can show"));
        }
        let client = client(self.doc.author, name);
        let made = run(&stage.take_script()).map_err(Refusal::new)?;
        let update = stage.real_update(&made, client, self.doc.version.get(client)).map_err(Refusal::new)?;

        let mut edited = self.doc.clone();
        let is_whole = edited.take_whole(&update).map_err(Refusal::new)?;
        if !is_whole || !Reading::in_form(&edited, self.own_text_form)?.shows(roots) {
            return Err(Refusal::new("the shared types of the document cannot hold this content"));
        }
        Ok(Some(edited))
    }

    fn shows(&self, roots: &BTreeMap<String, Value>) -> bool {
        let sources = Sources::default();
        Planner::new(self, &sources).plan(roots).is_ok_and(|stage| stage.is_empty())
    }
}

/// The client under which an author edits the document `name`. Its id has 32 bits, which every Yjs library reads.
///
/// An author is never used again after its state is lost, so neither is the client. The name keeps copies of a
/// document from sharing it.
pub fn client(author: ReplicaId, name: &str) -> ReplicaId {
    // This is FNV-1a.
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    let hash = author.as_bytes().iter().chain(name.as_bytes()).fold(0xcbf2_9ce4_8422_2325, step);
    block::replica(u64::from((hash ^ hash >> 32) as u32))
}
