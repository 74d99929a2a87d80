//! Checks [`Children`] against the generic [`OrMap`] as a model, with random edits, merges and saves.

use crdt_core::map::OrMap;
use crdt_core::{Hlc, ReplicaId};
use proptest::prelude::*;

use super::*;
use crate::Scalar;

#[derive(Clone, Default)]
struct Replica {
    children: Children,
    model: OrMap<Key, Container>,
    seen: CausalContext,
    last: u64,
}

fn id(n: usize) -> ReplicaId {
    ReplicaId::from_u128(n as u128 + 1)
}

fn bytes(store: &impl Encode) -> (Vec<u8>, Vec<ReplicaId>) {
    let mut w = Writer::new().in_compact();
    store.encode(&mut w);
    w.into_parts()
}

fn dots(store: &impl DotStore) -> Vec<Dot> {
    let mut dots = Vec::new();
    store.for_each_dot(&mut |dot| dots.push(dot));
    dots.sort_unstable();
    dots
}

/// Writes to a container. Some of the values are too large to pack.
fn write(container: &mut Container, ty: ContainerType, n: usize, cx: &mut Cx) {
    let value = if n.is_multiple_of(17) { Scalar::from("x".repeat(1100)) } else { Scalar::from(n) };
    match container.or_init(ty) {
        Container::Register(register) => register.set(value, cx),
        Container::Set(set) => set.insert(value, cx),
        Container::Counter(counter) => counter.add(n as i64 + 1, cx),
        Container::Map(children) => {
            let key = Key::new(format!("field {}", n % 11).as_str(), ContainerType::Register);
            children.update(key, cx, |field, cx| write(field, ContainerType::Register, n, cx));
        }
        other => unreachable!("{other:?}"),
    }
}

impl Replica {
    /// Makes the same change in the children and in the model. `None` clears them.
    fn edit(&mut self, author: usize, key: Option<Key>, edit: impl Fn(&mut Container, &mut Cx)) {
        let stamp = Hlc::new(self.last * 7 % 50, 0);
        let [mut cx, mut model_cx] = [(); 2].map(|()| Cx::new(id(author), self.last, stamp));
        if let Some(key) = key {
            self.children.update(key.clone(), &mut cx, &edit);
            self.model.update(key, &mut model_cx, &edit);
        } else {
            self.children.clear(&mut cx);
            self.model.clear(&mut model_cx);
        }
        assert_eq!((cx.span(), cx.removed()), (model_cx.span(), model_cx.removed()));
        self.last += cx.used() + 1; // an event elsewhere, like the placeholder of an element
        self.seen.insert_span(Span { replica: id(author), after: 0, to: self.last });
    }

    /// Joins the part of another replica that some events wrote. The events may leave gaps.
    fn join(&mut self, other: &Replica, events: &DotRanges) {
        let theirs: CausalContext = events.iter_ranges().collect();
        self.children.join(&self.seen, &other.children.part(events), &theirs, &mut Changes::default());
        self.model.join(&self.seen, &other.model.part(events), &theirs, &mut Changes::default());
        for span in events.iter_ranges() {
            self.seen.insert_span(span);
        }
    }

    fn check(&self, events: &DotRanges) {
        let Replica { children, model, .. } = self;
        assert_eq!(bytes(children), bytes(model));
        assert_eq!(dots(children), dots(model));
        assert_eq!(children.keys_within(events), model.keys_within(events));
        assert_eq!(bytes(&children.part(events)), bytes(&model.part(events)));
    }

    fn check_lookups(&self) {
        let Replica { children, model, .. } = self;
        assert!(children.iter().eq(model.iter()));
        let entries: Vec<_> = model.iter().collect();
        for (key, container) in entries.iter().copied() {
            assert_eq!(children.get(key), Some(container));
            let types = entries.iter().filter(|(other, _)| other.name == key.name).map(|(other, _)| other.ty);
            assert_eq!(children.types_of(&key.name).collect::<SortedSet<_>>(), types.collect());
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn children_behave_like_an_or_map(
        is_list: bool,
        steps in prop::collection::vec((0..3_usize, 0..100, 0..1000_usize), 1..250),
    ) {
        use ContainerType::{Counter, Map, Register, Set};
        let mut replicas = [(); 3].map(|()| Replica::default());
        for (at, action, n) in steps {
            let after = n as u64 % 60;
            let some = Span { replica: id(n % 3), after, to: after + 1 + n as u64 % 23 };
            let some: DotRanges = std::iter::once(some).collect();
            let other = (70..90).contains(&action).then(|| replicas[(at + 1 + n % 2) % 3].clone());
            let replica = &mut replicas[at];
            let ty = [Register, Register, Register, Set, Counter, Map, Map][n % 7];
            let old = replica.model.iter().nth(n % replica.model.len().max(1)).map(|(key, _)| key.clone());
            match (action, old, other) {
                (_, _, Some(other)) => {
                    let all: DotRanges = other.seen.iter_ranges().collect();
                    replica.join(&other, &if action < 80 { all.meet(&some) } else { all });
                }
                (40..58, Some(key), _) => {
                    replica.edit(at, Some(key.clone()), |container, cx| write(container, key.ty, n, cx));
                }
                (58..70, Some(key), _) => replica.edit(at, Some(key), Container::clear),
                (90..95, ..) => {
                    let (body, table) = bytes(&replica.children);
                    let above = Some(if is_list { ContainerType::List } else { Map });
                    let loaded = Children::decode(above, &mut Reader::new(&body, &table).in_compact());
                    replica.children = loaded.unwrap();
                }
                (0..4, ..) if is_list => {
                    for n in n..n + n % 30 {
                        let element = Key::item(Dot::new(id(at), replica.last + 2), Register);
                        replica.edit(at, Some(element), |container, cx| write(container, Register, n, cx));
                    }
                }
                (95..99, ..) => replica.check_lookups(),
                (99, ..) => replica.edit(at, None, Container::clear),
                _ => {
                    let element = Key::item(Dot::new(id(at), replica.last + 2), ty);
                    let key = if is_list { element } else { Key::new(format!("é{}", n % 40).as_str(), ty) };
                    replica.edit(at, Some(key), |container, cx| write(container, ty, n, cx));
                }
            }
            replica.check(&some);
        }
    }
}
