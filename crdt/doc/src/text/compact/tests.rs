//! Compares the compact representations with the full CRDT.

use crdt_core::{Dot, ReplicaId, Span};
use proptest::prelude::*;

use crate::graph::{EventGraph, StoredGraph};
use crate::text::representation::Representation;
use crate::text::{Extent, Text};

fn id(n: u8) -> ReplicaId {
    ReplicaId::from_u128(n.into())
}

/// A text that takes any representation, and a model that is always the full CRDT, with the same edits.
struct Pair {
    text: Text,
    model: Text,
    graph: EventGraph,
}

impl Pair {
    fn new() -> Pair {
        let mut model = Text::default();
        model.edit();
        Pair { text: Text::default(), model, graph: EventGraph::new() }
    }

    /// Inserts after `gap` events that are not in this text.
    fn insert(&mut self, author: u8, gap: u64, pos: usize, s: &str) {
        let len = s.chars().count();
        let first = self.graph.append(id(author), gap + len as u64) + gap;
        for text in [&mut self.text, &mut self.model] {
            text.insert(id(author), first, pos, s, len);
        }
    }

    fn delete(&mut self, author: u8, pos: usize, len: usize) {
        let first = self.graph.append(id(author), len as u64);
        for text in [&mut self.text, &mut self.model] {
            text.delete(id(author), first, pos, len);
        }
    }

    fn assert_equal(&self) {
        let Pair { text, model, graph } = self;
        assert_eq!(text.to_string(), model.to_string());
        assert!(text.dots().eq(model.dots()) && text.all_ops().eq(model.all_ops()));
        for pos in 0..=model.len() + 1 {
            let read = |text: &Text| -> (Extent, _, _, _) {
                let found = [text.utf8_to_char(pos), text.utf16_to_char(pos), text.line_to_char(pos)];
                (text.extent_to(pos), text.dot_at(pos), text.slice(pos..pos + 3), found)
            };
            assert_eq!(read(text), read(model));
        }
        let events = graph.remembered();
        for dot in events.iter().flat_map(|span| span.dots()) {
            let span = Span { replica: dot.replica, after: dot.seq - 1, to: dot.seq + 2 };
            let has_all = |text| Text::has_all(Some(text), span, &Default::default());
            assert_eq!((text.place_of(dot), has_all(text)), (model.place_of(dot), has_all(model)));
            assert!(text.ops(span).eq(model.ops(span)));
            let other = Dot::new(events[0].replica, events[0].to);
            assert_eq!(text.order(dot, other), model.order(dot, other));
        }
        let order = StoredGraph::of(&events, &graph.parents_in(&events));
        let replicas: Vec<ReplicaId> = events.iter().map(|span| span.replica).collect();
        let saved = |text: &Text| {
            text.history(&[], &order, &replicas, crate::text::DeletedText::Kept)
                .map(|part| part.unpack().unwrap())
        };
        assert_eq!(saved(text), saved(model));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn appended_placeholders_match_the_model(appends in prop::collection::vec((1..3u8, 0..3u64, 1..3usize), 1..60)) {
        let mut pair = Pair::new();
        for (n, (author, gap, len)) in appends.into_iter().enumerate() {
            pair.insert(if n % 8 == 0 { author } else { 1 }, gap, pair.model.len(), &"-".repeat(len));
        }
        assert!(matches!(pair.text.0, Representation::Appended(_)));
        pair.assert_equal();
        pair.delete(1, 0, 1);
        pair.assert_equal();
    }

    #[test]
    fn a_text_that_is_packed_after_each_edit_matches_the_model(
        edits in prop::collection::vec((1..4u8, 0..2u64, 0..12usize, "[aé\n👋]{0,2}"), 1..8),
    ) {
        let mut pair = Pair::new();
        pair.insert(1, 0, 0, "start");
        for (author, gap, pos, s) in edits {
            let pos = pos.min(pair.model.len());
            if !s.is_empty() {
                pair.insert(author, gap, pos, &s);
            } else if pos > 0 {
                pair.delete(author, pos - 1, 1);
            }
            pair.text.pack();
            assert!(pair.text.compact().is_some());
            pair.assert_equal();
        }
    }
}

#[test]
fn a_created_text_is_packed_as_its_full_form_would_be() {
    let author = crdt_core::ReplicaId::from_u128(1);
    for (first, content) in [(7, "x"), (7, "héllo"), (300, "a longer text")] {
        let mut direct = crate::text::Text::default();
        direct.insert(author, 5, 0, "-", 1);
        direct.delete(author, 6, 0, 1);
        direct.insert(author, first, 0, content, content.chars().count());
        let expected = super::packed::Packed::new(&direct.settled());

        let crate::text::Representation::Draft(draft) = &direct.0 else { panic!("the text is no draft") };
        let packed = super::packed::Packed::of_created(draft.as_created().unwrap());
        assert_eq!(format!("{packed:?}"), format!("{expected:?}"));
    }
}
