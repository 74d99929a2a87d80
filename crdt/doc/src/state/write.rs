//! [`StateMut`]: turns a local edit into events.

use crdt_core::dots::{Cx, RemovalLog};
use crdt_core::{Dot, Hlc, ReplicaId};

use super::container::{Children, Container};
use super::path::{Key, Path};
use super::removals::Removals;
use crate::graph::EventGraph;

/// The parts of a [`State`](super::State) that a local edit changes, other than texts. They are borrowed separately
/// so that an edit can hold a text as well.
#[derive(Debug)]
pub(crate) struct StateMut<'a> {
    pub(super) author: ReplicaId,
    pub(super) graph: &'a mut EventGraph,
    pub(super) root: &'a mut Children,
    pub(super) removals: &'a mut Removals,
}

impl StateMut<'_> {
    pub(crate) fn graph(&self) -> &EventGraph {
        self.graph
    }

    pub(crate) fn root(&self) -> &Children {
        self.root
    }

    pub(crate) fn removals(&self) -> &RemovalLog {
        self.removals.get()
    }

    /// The id that the next local event will have.
    pub(crate) fn next_event(&self) -> Dot {
        Dot::new(self.author, self.graph.version().get(self.author) + 1)
    }

    /// Adds the events of a text operation to the graph, and returns the first one.
    #[inline]
    pub(crate) fn append(&mut self, count: u64) -> Dot {
        Dot::new(self.author, self.graph.append(self.author, count))
    }

    /// Runs `mutate` on the container at a path. The dots that it uses become events in the graph, and the
    /// dots that it removes go into the removal log. Returns whether there were any events.
    pub(crate) fn mutate(
        &mut self,
        path: &Path,
        stamp: Hlc,
        mutate: impl FnOnce(&mut Container, &mut Cx),
    ) -> bool {
        let Some((above, key)) = path.parent() else { return false };
        let mut cx = Cx::new(self.author, self.graph.version().get(self.author), stamp);
        if cfg!(target_family = "wasm") {
            // All edits share one copy of the descent, which keeps the module small.
            let mut mutate = Some(mutate);
            let shared: &mut dyn FnMut(&mut Container, &mut Cx) =
                &mut |container, cx| mutate.take().map_or((), |mutate| mutate(container, cx));
            at(self.root, above, key, &mut cx, shared);
        } else {
            at(self.root, above, key, &mut cx, mutate);
        }
        let used = cx.used();
        let removed = cx.removed();
        let Some(span) = cx.span() else { return false };
        self.graph.append(self.author, used);
        if !removed.is_empty() {
            self.removals.get_mut().record_after(
                Dot::new(self.author, span.to),
                removed,
                self.graph.forgotten(),
            );
        }
        true
    }
}

/// Runs `mutate` on the container at the path `above` + `key`, creating any missing containers on the way.
fn at(
    children: &mut Children,
    above: &[Key],
    key: &Key,
    cx: &mut Cx,
    mutate: impl FnOnce(&mut Container, &mut Cx),
) {
    let Some((first, rest)) = above.split_first() else {
        return children.update(key.clone(), cx, |container, cx| mutate(container.or_init(key.ty), cx));
    };
    children
        .update(first.clone(), cx, |container, cx| below(container.or_init(first.ty), rest, key, cx, mutate));
}

fn below(
    container: &mut Container,
    above: &[Key],
    key: &Key,
    cx: &mut Cx,
    mutate: impl FnOnce(&mut Container, &mut Cx),
) {
    match (container, above.split_first()) {
        (Container::Map(children), _) => at(children, above, key, cx, mutate),
        (Container::List(list), None) => {
            list.update(key.clone(), cx, |container, cx| mutate(container.or_init(key.ty), cx));
        }
        (Container::List(list), Some((first, rest))) => {
            list.update(first.clone(), cx, |container, cx| {
                below(container.or_init(first.ty), rest, key, cx, mutate)
            });
        }
        (Container::Tree(tree), _) => at(tree.items_mut(), above, key, cx, mutate),
        _ => {}
    }
}
