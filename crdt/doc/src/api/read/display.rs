//! Formats a document for people, as an outline that shows who wrote each value.

use std::fmt::{self, Formatter};

use crdt_core::dots::DotStore;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::register::LwwRegister;
use crdt_core::{Dot, ReplicaId};

use crate::state::State;
use crate::state::container::Container;
use crate::state::leaf::Set;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::{Scalar, Value};

/// Writes one line for each value, with its authors.
pub(crate) fn write_outline(f: &mut Formatter<'_>, state: &State) -> fmt::Result {
    Lines { state, first: true }.below(f, &Path::default(), 0)
}

/// Writes lines without a final newline.
struct Lines<'a> {
    state: &'a State,
    first: bool,
}

impl Lines<'_> {
    /// Begins a line.
    fn line(&mut self, f: &mut Formatter<'_>, depth: usize, name: &str) -> fmt::Result {
        let end = if std::mem::replace(&mut self.first, false) { "" } else { "\n" };
        write!(f, "{end}{:width$}{name}:", "", width = 2 * depth)
    }

    /// Everything below a map, or the root.
    fn below(&mut self, f: &mut Formatter<'_>, path: &Path, depth: usize) -> fmt::Result {
        for key in self.state.keys_below(path) {
            let Some(name) = key.name.as_str() else { continue };
            let place = self.state.stored_path(path, key.clone());
            if self.state.is_visible(&place) {
                self.line(f, depth, name)?;
                self.place(f, &place, key.ty, depth)?;
            }
        }
        Ok(())
    }

    /// Writes the content of a container, after its name.
    fn place(&mut self, f: &mut Formatter<'_>, path: &Path, ty: ContainerType, depth: usize) -> fmt::Result {
        match (ty, self.state.container(path.keys())) {
            (ContainerType::Text, _) => text(f, self.state, path),
            (ContainerType::Map, _) => self.below(f, path, depth + 1),
            (ContainerType::List, _) => {
                let mut elements = self.state.elements(path).into_iter().enumerate();
                elements.try_for_each(|(i, element)| self.element(f, path, i, element, depth + 1))
            }
            (_, Some(Container::Tree(tree))) => {
                for (row, (level, node)) in tree.walk().enumerate() {
                    self.line(f, depth + 1 + level, &row.to_string())?;
                    write!(f, " (made by {})", node.replica.short())?;
                    self.below(f, &path.child(Key::item(node, ContainerType::Map)), depth + 2 + level)?;
                }
                Ok(())
            }
            (_, Some(container)) => leaf(f, container),
            (_, None) => Ok(()),
        }
    }

    fn element(
        &mut self,
        f: &mut Formatter<'_>,
        list: &Path,
        index: usize,
        element: Dot,
        depth: usize,
    ) -> fmt::Result {
        self.line(f, depth, &index.to_string())?;
        let name = Name::Item(element);
        let shown = Key::all_named(&name)
            .find(|key| key.ty != ContainerType::Present && self.state.view_at(list).child(key).is_visible());
        match shown {
            Some(key) => self.place(f, &self.state.stored_path(list, key.clone()), key.ty, depth),
            None => write!(f, " {}", self.state.element_value(list, element)),
        }
    }
}

/// The text, and how many of its characters each author wrote.
fn text(f: &mut Formatter<'_>, state: &State, path: &Path) -> fmt::Result {
    let Some(text) = state.texts().get(path) else { return Ok(()) };
    write!(f, " {}", Value::from(text.to_string()))?;
    let mut by_author: SortedMap<ReplicaId, i64> = SortedMap::new();
    text.dots().for_each(|dot| *by_author.entry(dot.replica).or_default() += 1);
    shares(f, by_author.into_iter())
}

/// A value that has nothing below it, with its writers.
fn leaf(f: &mut Formatter<'_>, container: &Container) -> fmt::Result {
    if let Some(set) = Set::of(container) {
        let writers = |member| set.writers(member).iter().map(|dot| dot.replica).collect();
        return several(f, set.members().map(|member| (member, writers(member))));
    }
    match container {
        Container::Register(register) => latest(f, register),
        Container::Counter(counter) => {
            write!(f, " {}", counter.get())?;
            shares(f, counter.by_replica())
        }
        Container::Values(register) => {
            several(f, register.candidates().map(|(dot, value)| (value, vec![dot.replica])))
        }
        // The number that is shown, and the numbers of others that it beats.
        _ if container.number().is_some() => {
            for (i, (n, dot)) in container.ranked().into_iter().enumerate() {
                write!(f, "{} {n}{}", if i > 0 { ", over" } else { "" }, By(&[dot.replica]))?;
            }
            Ok(())
        }
        Container::Log(log) => {
            for (i, (stamp, dot, entry)) in log.stamped().enumerate() {
                let next = if i > 0 { "," } else { "" };
                write!(f, "{next} {entry}{} at {} ms", By(&[dot.replica]), stamp.millis())?;
            }
            Ok(())
        }
        _ => {
            let mut writers = Vec::new();
            container.for_each_dot(&mut |dot| writers.push(dot.replica));
            container.leaf().map_or(Ok(()), |value| write!(f, " {value}{}", By(&writers)))
        }
    }
}

fn latest(f: &mut Formatter<'_>, register: &LwwRegister<Scalar>) -> fmt::Result {
    for (i, (dot, stamp, value)) in register.candidates().enumerate() {
        let over = if i > 0 { ", over" } else { "" };
        write!(f, "{over} {value}{} at {} ms", By(&[dot.replica]), stamp.millis())?;
    }
    Ok(())
}

fn several<'a>(
    f: &mut Formatter<'_>,
    all: impl Iterator<Item = (&'a Scalar, Vec<ReplicaId>)>,
) -> fmt::Result {
    for (i, (value, writers)) in all.enumerate() {
        write!(f, "{}{value}{}", if i > 0 { ", " } else { " " }, By(&writers))?;
    }
    Ok(())
}

/// The share of each author.
fn shares(f: &mut Formatter<'_>, all: impl Iterator<Item = (ReplicaId, i64)>) -> fmt::Result {
    for (i, (replica, n)) in all.enumerate() {
        write!(f, "{}{n} by {}", if i > 0 { ", " } else { " (" }, replica.short())?;
    }
    f.write_str(")")
}

struct By<'a>(&'a [ReplicaId]);

impl fmt::Display for By<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (i, writer) in self.0.iter().enumerate() {
            write!(f, "{}{}", if i > 0 { " and " } else { " by " }, writer.short())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Doc;
    use crdt_core::tree::Position;

    #[test]
    fn every_type_is_shown_with_its_writers() {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        doc.transact(5, |tx| {
            tx.flag("done").enable();
            tx.set("tags").insert("a");
            tx.offer("colour", "red");
            tx.max("best").set(7);
            tx.min("least").set(-7);
            tx.dw_flag("open").enable();
            tx.rw_set("admins").insert("ada");
            tx.log("events").append("x");
            tx.log("events").append("y");
            tx.list("todo").push("milk");
            tx.list("todo").push_map().text("what").insert(0, "tea");
            tx.list("todo").push_list();
            let mut tree = tx.tree("tree");
            let top = tree.create(None, Position::Last);
            let below = tree.create(Some(top), Position::Last);
            tree.data(below).unwrap().put("title", "x");
        });
        let expected = "\
admins: \"ada\" by 00000001
best: 7 by 00000001
colour: \"red\" by 00000001
done: true by 00000001
events: \"x\" by 00000001 at 5 ms, \"y\" by 00000001 at 5 ms
least: -7 by 00000001
open: true by 00000001
tags: \"a\" by 00000001
todo:
  0: \"milk\" by 00000001 at 5 ms
  1:
    what: \"tea\" (3 by 00000001)
  2: []
tree:
  0: (made by 00000001)
    1: (made by 00000001)
      title: \"x\" by 00000001 at 5 ms";
        assert_eq!(format!("{doc:#}"), expected);
        assert_eq!(format!("{:#}", Doc::new(ReplicaId::from_u128(1))), "");
    }
}
