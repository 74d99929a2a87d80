//! The kit's model of automerge documents.

use std::cell::OnceCell;

use automerge::transaction::Transactable;
use automerge::{AutomergeError, ObjId, ObjType, Prop, ROOT, ReadDoc, ScalarValue, Value};
use crdt_core::testkit::Pick;
use crdt_core::testkit::id;
use crdt_core::{Delta, Replicated, VersionVector};
use crdt_interop::automerge::AutomergeDoc;

use crate::model::{Codec, Deltas, Model};

impl Model for AutomergeDoc {
    type Command = [u8; 3];
    type View = String;

    fn new(me: u8) -> Self {
        AutomergeDoc::new(id(me))
    }

    fn command(&self, pick: &mut Pick<'_>) -> [u8; 3] {
        [(); 3].map(|()| pick.byte())
    }

    fn edit(&mut self, _now: u64, [kind, a, b]: &[u8; 3]) {
        let result = AutomergeDoc::edit(self, |doc| edit(doc, *kind, *a, *b));
        assert!(result.is_ok(), "{result:?}");
    }

    /// Merges through automerge's own saved form of `other`.
    fn merge(&mut self, other: &Self) {
        self.apply_delta(&saved(other));
    }

    fn sender(&self) -> impl Fn(&mut Self) {
        let all = OnceCell::new();
        move |other| {
            if !Replicated::version(other).covers(Replicated::version(self)) {
                other.apply_delta(all.get_or_init(|| saved(self)));
            }
        }
    }

    fn view(&self) -> String {
        let mut doc = self.automerge().clone();
        let mut heads = doc.get_heads();
        heads.sort_unstable();
        let at = |object: &ObjId, prop: Prop| {
            let all = doc.get_all(object, prop).unwrap_or_default();
            all.iter().map(|(value, _)| value.to_string()).collect::<Vec<_>>()
        };
        let mut shown = String::new();
        for key in doc.keys(ROOT) {
            shown += &format!("{key}: {:?} ", at(&ROOT, key.as_str().into()));
            let Ok(Some((Value::Object(kind), object))) = doc.get(ROOT, key.as_str()) else { continue };
            shown += &match kind {
                ObjType::Text => format!("{:?} ", doc.text(&object)),
                ObjType::List => {
                    format!(
                        "{:?} ",
                        (0..doc.length(&object)).map(|n| at(&object, n.into())).collect::<Vec<_>>()
                    )
                }
                _ => {
                    let entry = |key: String| (at(&object, key.as_str().into()), key);
                    format!("{:?} ", doc.keys(&object).map(entry).collect::<Vec<_>>())
                }
            };
        }
        format!("{shown}{heads:?}")
    }

    fn reborn(&mut self, me: u8) {
        self.set_author(id(me));
    }
}

by_deltas!(AutomergeDoc);

impl Codec for AutomergeDoc {
    /// Automerge does not guarantee the order in which it saves changes.
    const CANONICAL: bool = false;

    fn to_bytes(&self) -> Vec<u8> {
        let saved = self.clone().save();
        assert!(saved.is_ok(), "a saved document must load: {saved:?}");
        saved.unwrap_or_default()
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        AutomergeDoc::load(bytes, id(me)).map_err(|error| error.to_string())
    }
}

/// Saves and reloads the document with automerge, and returns all of it as a delta.
fn saved(doc: &AutomergeDoc) -> Delta {
    let whole = AutomergeDoc::load(&doc.automerge().clone().save(), id(255));
    assert!(whole.is_ok(), "a saved document must load: {whole:?}");
    let whole = whole.map(|whole| Replicated::delta_since(&whole, &VersionVector::new()));
    whole.unwrap_or_else(|_| Replicated::delta_since(doc, &VersionVector::new()))
}

/// Returns the object under a root key, and creates it if there is none of this kind.
fn under(doc: &mut automerge::AutoCommit, key: &str, kind: ObjType) -> Result<ObjId, AutomergeError> {
    match doc.get(ROOT, key)? {
        Some((value, object)) if value.to_objtype() == Some(kind) => Ok(object),
        _ => doc.put_object(ROOT, key, kind),
    }
}

/// Makes the edit that these bytes select.
fn edit(doc: &mut automerge::AutoCommit, kind: u8, a: u8, b: u8) -> Result<(), AutomergeError> {
    let key = if a.is_multiple_of(2) { "k" } else { "l" };
    match kind % 8 {
        0 => doc.put(ROOT, key, i64::from(b)),
        1 => doc.delete(ROOT, key),
        2 => match doc.get(ROOT, "n")? {
            Some(_) => doc.increment(ROOT, "n", i64::from(b) - 128),
            None => doc.put(ROOT, "n", ScalarValue::counter(1)),
        },
        3 | 4 => {
            let list = under(doc, "list", ObjType::List)?;
            let len = doc.length(&list);
            let at = usize::from(a) % (len + 1);
            match b % 3 {
                0 if at < len => doc.delete(&list, at),
                1 if at < len => doc.put(&list, at, i64::from(b)),
                _ => doc.insert(&list, at, i64::from(b)),
            }
        }
        5 => {
            let map = under(doc, "map", ObjType::Map)?;
            doc.put(&map, key, i64::from(b))
        }
        _ => {
            let text = under(doc, "text", ObjType::Text)?;
            let len = doc.length(&text);
            let at = usize::from(a) % (len + 1);
            let gone = usize::from(b % 3).min(len - at);
            doc.splice_text(&text, at, gone as isize, ["a", "é👋", ""][usize::from(b / 3 % 3)])
        }
    }
}
