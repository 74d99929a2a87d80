//! The specification of lists and texts. An element is identified by its value.
//!
//! It is the list specification of Attiya and others ("Specification and Complexity of Collaborative Text Editing",
//! 2016), and it can forbid forward interleaving (Weidner and Kleppmann, "The Art of the Fugue", 2023).

use std::collections::BTreeMap;

use super::{Action, Record, Shown, Violation};

/// An edit, with its positions resolved to elements.
struct Splice<'a> {
    edit: &'a Record,
    before: &'a [String],
    at: usize,
    inserted: &'a [String],
    deleted: &'a [String],
}

impl<'a> Splice<'a> {
    fn of(edit: &'a Record) -> Option<Self> {
        let Shown::Sequence(before) = &edit.before else { return None };
        let (at, inserted, count) = match &edit.action {
            Action::Insert(at, items) => (*at, &items[..], 0),
            Action::Delete(at, count) => (*at, &[][..], *count),
            _ => return None,
        };
        let at = at.min(before.len());
        let deleted = &before[at..at.saturating_add(count).min(before.len())];
        Some(Splice { edit, before, at, inserted, deleted })
    }

    /// The elements that the author meant to have afterwards.
    fn after(&self) -> impl Iterator<Item = &'a String> {
        self.before[..self.at].iter().chain(self.inserted).chain(&self.before[self.at + self.deleted.len()..])
    }

    /// Whether this insertion directly follows another, with no other edit in between.
    fn continues(&self, other: &Splice<'_>) -> bool {
        let mut seen = other.edit.saw;
        seen.insert(other.edit.id);
        self.edit.saw == seen && self.at == other.at + other.inserted.len() && other.after().eq(self.before)
    }
}

struct Check<'a> {
    splices: &'a [Splice<'a>],
    shown: &'a [String],
    /// The edit that inserted each element.
    origins: BTreeMap<&'a String, &'a Record>,
    positions: BTreeMap<&'a String, usize>,
}

pub(super) fn check(edits: &[&Record], shown: &[String], may_interleave: bool) -> Result<(), Violation> {
    let splices = Vec::from_iter(edits.iter().filter_map(|edit| Splice::of(edit)));
    let mut check = Check { splices: &splices, shown, origins: BTreeMap::new(), positions: BTreeMap::new() };
    for splice in &splices {
        for item in splice.inserted {
            if check.origins.insert(item, splice.edit).is_some() {
                let advice = "take the commands from `ListCommand::pick` or `TextCommand::pick`";
                return Err(Violation(format!(
                    "{item} was inserted twice, but values must differ; {advice}"
                )));
            }
        }
    }
    for (position, item) in shown.iter().enumerate() {
        if check.positions.insert(item, position).is_some() {
            return Err(Violation(format!("{item} is there twice")));
        }
    }
    check.contents().map_err(Violation)?;
    check.order().map_err(Violation)?;
    if !may_interleave {
        check.runs().map_err(Violation)?;
    }
    Ok(())
}

impl Check<'_> {
    fn contents(&self) -> Result<(), String> {
        if let Some(item) = self.shown.iter().find(|item| !self.origins.contains_key(item)) {
            return Err(format!("no edit has inserted {item}"));
        }
        let is_deleted = |item: &String| self.splices.iter().any(|splice| splice.deleted.contains(item));
        for splice in self.splices.iter().filter(|splice| !splice.edit.is_optional) {
            let number = splice.edit.number();
            if let Some(item) = splice.deleted.iter().find(|item| self.positions.contains_key(item)) {
                return Err(format!("{item} is still there, although edit {number} has deleted it"));
            }
            let is_missing = |item: &&String| !self.positions.contains_key(item) && !is_deleted(item);
            if let Some(item) = splice.inserted.iter().find(is_missing) {
                return Err(format!("{item} from edit {number} is missing"));
            }
        }
        Ok(())
    }

    fn order(&self) -> Result<(), String> {
        for splice in self.splices {
            let positions = Vec::from_iter(splice.after().filter_map(|item| self.positions.get(item)));
            if let Some(pair) = positions.windows(2).find(|pair| pair[0] > pair[1]) {
                let (first, second) = (&self.shown[*pair[0]], &self.shown[*pair[1]]);
                let number = splice.edit.number();
                return Err(format!("{first} is after {second}, but was before it at edit {number}"));
            }
        }
        Ok(())
    }

    fn runs(&self) -> Result<(), String> {
        for splice in self.splices {
            let next = self.splices.iter().filter(|next| next.continues(splice));
            let across = next.filter_map(|next| splice.inserted.last().zip(next.inserted.first()));
            let within = splice.inserted.iter().zip(splice.inserted.iter().skip(1));
            for (first, second) in within.chain(across) {
                let Some((from, to)) = self.positions.get(first).zip(self.positions.get(second)) else {
                    continue;
                };
                let is_concurrent =
                    |item: &&String| !self.origins[item].may_have_seen.contains(splice.edit.id);
                if let Some(item) =
                    self.shown.get(from + 1..*to).unwrap_or_default().iter().find(is_concurrent)
                {
                    return Err(format!(
                        "concurrent runs are interleaved: {item} is between {first} and {second}; \
                         if the type may do that, allow interleaving"
                    ));
                }
            }
        }
        Ok(())
    }
}
