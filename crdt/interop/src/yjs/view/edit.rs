//! Changes a Yjs document so that its rich view has a given value.
//!
//! The differences become a [`Script`], which the caller runs with a Yjs library. The library sees only stand-ins for
//! the items of the types that change, and numbers for the new content. It therefore parses no bytes of a peer, and
//! cannot re-encode a value.
//!
//! | file | contents |
//! |---|---|
//! | `planner.rs` | which types are edited in place, and which class a new one gets |
//! | `lists.rs`, `text.rs` | the edits of arrays and XML content, and of texts |
//! | `align.rs` | which new child continues which old one |
//! | `input.rs` | the checks of deltas and ProseMirror nodes |
//! | `plain.rs` | comparing and encoding plain values |
//! | `stage.rs` | the stand-ins, and the way back from the library's update |

mod align;
mod input;
mod lists;
mod plain;
mod planner;
mod stage;
mod text;

use crdt_core::ReplicaId;
use crdt_core::util::sorted::SortedMap;
use std::collections::BTreeMap;

use crdt_doc::Value;

use super::super::{YjsDoc, block};
use super::{View, tree};
use planner::Planner;
use stage::Stage;
pub use stage::{Op, Script, Step};

/// Where parts of the new value come from, by their JSON pointers. All other parts are matched by their content.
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
        Refusal { path: format!("/{}{}", escape(&key.to_string()), self.path), ..self }
    }
}

fn escape(key: &str) -> String {
    key.replace('~', "~0").replace('/', "~1")
}

/// Gives the root types of `doc` the content of `roots`, and empties the others. `run` returns the update that a
/// script makes. This recurses as deeply as the document is nested.
///
/// The new items belong to a client whose id is a hash of `name` and the document's author. An author is never used
/// again after its state is lost, so neither is the client. `name` keeps copies of a document from sharing it.
///
/// # Errors
/// The value is not a rich view that the document can have, or `run` has failed.
pub fn reconcile(
    doc: &mut YjsDoc,
    roots: &BTreeMap<String, Value>,
    sources: &Sources,
    name: &str,
    run: impl FnOnce(&Script) -> Result<Vec<u8>, String>,
) -> Result<(), Refusal> {
    let client = client(doc.author, name);
    let update = plan(doc, roots, sources, |mut stage| {
        if stage.is_empty() && !doc.version.is_empty() {
            return Ok(None);
        }
        let made = run(&stage.take_script()).map_err(Refusal::new)?;
        stage.real_update(&made, client, doc.version.get(client)).map(Some).map_err(Refusal::new)
    })?;
    let Some(update) = update else { return Ok(()) };
    let mut edited = doc.clone();
    let is_whole = edited.take_whole(&update).map_err(Refusal::new)?;
    if !is_whole || !plan(&edited, roots, &Sources::default(), |stage| Ok(stage.is_empty())).unwrap_or(false)
    {
        return Err(Refusal::new("the shared types of the document cannot hold this content"));
    }
    *doc = edited;
    Ok(())
}

fn plan<R>(
    doc: &YjsDoc,
    wanted: &BTreeMap<String, Value>,
    sources: &Sources,
    then: impl FnOnce(Stage<'_, '_>) -> Result<R, Refusal>,
) -> Result<R, Refusal> {
    let view = View::of(doc)
        .ok_or_else(|| Refusal::new("the document has too many concurrent insertions at one position"))?;
    let mut builder = tree::Builder::new(&view);
    let roots = view.root_names().map(|(name, root)| (name, builder.root(root))).collect();
    let stage = Planner::new(&view, &roots, sources).plan(wanted)?;
    if !stage.is_empty() && !builder.has_all_marks() {
        return Err(Refusal::new("the document has more formatting than its rich view can show"));
    }
    then(stage)
}

/// A client id of 32 bits, which every Yjs library reads.
fn client(author: ReplicaId, name: &str) -> ReplicaId {
    block::replica(hash(author.as_bytes().iter().chain(name.as_bytes())).into())
}

/// FNV-1a, folded to 32 bits.
fn hash<'b>(bytes: impl IntoIterator<Item = &'b u8>) -> u32 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    let hash = bytes.into_iter().fold(0xcbf2_9ce4_8422_2325, step);
    (hash ^ hash >> 32) as u32
}
