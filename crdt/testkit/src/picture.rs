//! Draws a run as text and as SVG.

pub(super) mod svg;
pub(super) mod text;

use std::collections::BTreeMap;

use crate::trace::Snapshot;

/// Shortens text to `most` characters by removing its middle.
fn fit(text: &str, most: usize) -> String {
    let count = text.chars().count();
    if count <= most {
        return text.to_owned();
    }
    let (head, tail) = ((most - 1) * 2 / 3, (most - 1) - (most - 1) * 2 / 3);
    let start: String = text.chars().take(head).collect();
    let end: String = text.chars().skip(count - tail).collect();
    format!("{start}…{end}")
}

/// Lists the replicas on each side of a partition.
fn sides(replicas: u8, sides: u8) -> String {
    let side = |n| {
        let of: Vec<String> = (0..replicas)
            .filter(|at| sides >> at & 1 == n)
            .map(|at| super::law::letter(at).to_string())
            .collect();
        of.join(" ")
    };
    match (side(0), side(1)) {
        (a, b) if a.is_empty() || b.is_empty() => "no replica is cut off".to_owned(),
        (a, b) => format!("{a} │ {b}"),
    }
}

/// Remembers what was last drawn for each replica, so that only changes are drawn.
#[derive(Default)]
struct Changes(BTreeMap<(u8, bool), String>);

impl Changes {
    /// Returns the view and the internal state of a snapshot, each only if it has changed.
    fn of<'a>(&mut self, snapshot: &'a Snapshot, with_internals: bool) -> [Option<&'a str>; 2] {
        let internals = snapshot.internals.as_deref().filter(|_| with_internals);
        [(false, Some(&*snapshot.view)), (true, internals)].map(|(is_internal, text)| {
            text.filter(|text| {
                self.0.insert((snapshot.at, is_internal), (*text).to_owned()).as_deref() != Some(text)
            })
        })
    }
}
