//! [`Opened`]: what all who have opened one document share, and [`Registry`], which finds it by name.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use crdt::doc::Shape;
use crdt::sync::DocId;
use sync_daemon_client::{Client, Handle, OpenOptions};
use tokio::sync::Mutex;

use crate::content::Content;
use crate::error::RawErrorKind::Invalid;
use crate::error::Result;
use crate::shape::{RawRule, declared_shape};
use crate::turns::{Turn, Turns};

#[derive(Debug)]
pub(crate) struct Opened {
    handle: Handle<Content>,
    rules: Vec<RawRule>,
    shape: Shape,
    turns: Arc<Turns>,
}

impl Opened {
    pub(crate) fn handle(&self) -> &Handle<Content> {
        &self.handle
    }

    /// The handle for an edit, which undo skips unless it is `undoable`.
    pub(crate) fn editor(&self, undoable: bool) -> Handle<Content> {
        if undoable { self.handle.clone() } else { self.handle.without_undo() }
    }

    pub(crate) fn shape_at(&self, pointer: &str) -> Shape {
        self.shape.at(pointer)
    }

    pub(crate) fn wait_for_turn(&self) -> Result<Turn> {
        self.turns.wait()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Registry(Mutex<BTreeMap<DocId, Weak<Opened>>>);

impl Registry {
    /// With `content`, the document must be new.
    pub(crate) async fn open(
        &self,
        client: &Client,
        name: &DocId,
        initial: Content,
        mut rules: Vec<RawRule>,
        content: Option<Content>,
    ) -> Result<Arc<Opened>> {
        rules.sort();
        rules.dedup();
        let shape = declared_shape(&rules)?;

        let mut documents = self.0.lock().await;
        let open = documents.get(name).and_then(Weak::upgrade);
        // The handle keeps its first shape, and two shapes would write one field in two ways.
        if open.as_ref().is_some_and(|open| open.rules != rules) {
            return Err(Invalid.because(format_args!("{name} is already open with another shape")));
        }

        let options = OpenOptions::new(initial).shape(shape.clone());
        let handle = match content {
            Some(content) => client.create(name, content, options).await?,
            None => client.open(name, options).await?,
        };
        if let Some(open) = open {
            return Ok(open);
        }
        let opened = Arc::new(Opened { handle, rules, shape, turns: Arc::default() });
        documents.retain(|_, other| other.strong_count() > 0);
        documents.insert(name.clone(), Arc::downgrade(&opened));
        Ok(opened)
    }

    pub(crate) async fn has(&self, name: &DocId) -> bool {
        self.0.lock().await.get(name).is_some_and(|open| open.strong_count() > 0)
    }
}
