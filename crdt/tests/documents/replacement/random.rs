//! A struct with every form that serde has stays readable, whatever three replicas reconcile or update concurrently.

use std::collections::BTreeMap;

use crdt::doc::{Shape, Value};
use proptest::prelude::*;
use serde::{Deserialize, Serialize};

use super::{Adjacent, External, Internal, Untagged};
use crate::removal::random::{Choices, Replica, histories, run};

#[derive(Serialize, Deserialize, Clone, PartialEq, Debug)]
#[serde(deny_unknown_fields)]
struct Record {
    id: u8,
    pair: Option<(u8, Option<[u8; 3]>)>,
    external: External,
    internal: Internal,
    adjacent: Adjacent,
    untagged: Untagged,
    tuple: (External, (Adjacent, u8)),
    enums: Vec<External>,
    note: Option<String>,
    child: Option<Box<Record>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    skipped: Option<Box<Record>>,
    list: Vec<Record>,
    map: BTreeMap<u8, Option<Record>>,
}

fn shape() -> Shape {
    Shape::new().tag("/**/internal", "t").atomic("/**/untagged").text("/**/note")
}

fn external(n: u8) -> External {
    match n % 5 {
        0 => External::Plain,
        1 => External::Other,
        2 => External::Due(n),
        3 => External::Line(n, n / 2),
        _ => External::Geo { lat: n, lon: n / 2 },
    }
}

fn internal(n: u8) -> Internal {
    match n % 3 {
        0 => Internal::A { x: n },
        1 => Internal::B { z: n },
        _ => Internal::C { x: n, y: (n, n / 2) },
    }
}

fn adjacent(n: u8) -> Adjacent {
    match n % 4 {
        0 => Adjacent::A(n),
        1 => Adjacent::B(n.to_string()),
        2 => Adjacent::C { x: n, y: n / 2 },
        _ => Adjacent::D,
    }
}

fn untagged(n: u8) -> Untagged {
    match n % 5 {
        0 => Untagged::Number(n),
        1 => Untagged::Pair(n, n / 2),
        2 => Untagged::Two { x: 0, y: n },
        3 => Untagged::One { x: 0 },
        _ => Untagged::Word { x: n.to_string(), z: n },
    }
}

impl Record {
    fn new(n: u8) -> Record {
        Record {
            id: n % 3,
            pair: (n < 128).then_some((n, (n < 64).then_some([n; 3]))),
            external: external(n),
            internal: internal(n),
            adjacent: adjacent(n),
            untagged: untagged(n),
            tuple: (external(n / 2), (adjacent(n / 2), n)),
            enums: Vec::new(),
            note: (!n.is_multiple_of(3)).then(|| "ab".repeat(usize::from(n % 4))),
            child: None,
            skipped: None,
            list: Vec::new(),
            map: BTreeMap::new(),
        }
    }

    /// Changes this record or a descendant. Most choices change several fields, so that replicas collide.
    fn change(&mut self, choices: &mut Choices) {
        let (what, n) = (choices.below(12), choices.below(256) as u8);
        let (new, index) = (Record::new(n), usize::from(n) % self.list.len().max(1));
        let optional = (!n.is_multiple_of(3)).then(|| Box::new(new.clone()));
        match what {
            0 | 1 => {
                let Record { id, enums, child, skipped, list, map, .. } = self.clone();
                *self = Record { id, enums, child, skipped, list, map, ..new };
            }
            2 => (self.child, self.skipped) = (optional.clone(), optional),
            3 => _ = self.map.insert(n % 2, optional.map(|record| *record)),
            4 => {
                self.list.insert(index, new);
                self.enums.push(external(n));
            }
            5 if !self.list.is_empty() => {
                self.list.remove(index);
                self.map.remove(&(n % 2));
            }
            6 => {
                self.list.reverse();
                self.enums.fill(external(n));
            }
            _ => {
                let boxed =
                    [&mut self.child, &mut self.skipped].into_iter().flatten().map(|child| &mut **child);
                let children = boxed.chain(self.list.get_mut(index)).chain(self.map.values_mut().flatten());
                for child in children.take(3) {
                    child.change(&mut choices.clone());
                }
            }
        }
    }
}

fn reconcile(Replica { doc, .. }: &mut Replica, now: u64, choices: &mut Choices) {
    let old: Option<Record> = doc.hydrate("/k").unwrap();
    let mut record = old.unwrap_or_else(|| Record::new(choices.below(256) as u8));
    // The clocks of the replicas differ by a few steps.
    let now = now + 1_000 * choices.below(6) as u64;
    record.change(choices);
    let written = doc.transact(now, |tx| match choices.below(2) {
        0 => tx.reconcile_with("/k", &record, &shape()),
        _ => tx.update_with("/k", &shape(), |old| *old = Some(record.clone())),
    });
    written.unwrap();
    assert_eq!(doc.hydrate::<Record>("/k").unwrap(), record);
}

fn is_readable(doc: &Value) {
    if let Some(Err(error)) = doc.pointer("/k").map(Value::hydrate::<Record>) {
        panic!("{error} in {doc}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4))]

    /// `run` also checks that the replicas agree, and that their patches follow each change.
    #[test]
    fn every_replica_can_hydrate_after_concurrent_reconciles(steps in histories()) {
        run(steps, reconcile, is_readable);
    }
}
