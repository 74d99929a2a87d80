//! [`Merge`]: goes through the three versions, takes back what the write must not change, and predicts the page.

use std::collections::{BTreeMap, BTreeSet};

use json_patch::jsonptr::PointerBuf;

use super::super::JsonOptions;
use super::super::options::Rule;
use super::moves::{Moves, Name, Side, Site};
use super::page::{Cause, Expected, Page};
use super::sentences::Sentences;
use super::shown::{Block, Content, ListKind, Part, Shown, hash};
use super::tables::Columns;
use super::{Conflict, MAX_ROUNDS, Snapshot, halves, lines};

/// What the base, the write and the document have in one place.
pub(super) type Versions<'v> = [Option<&'v Part>; 3];

#[derive(Clone)]
pub(super) struct Outcome {
    /// What the write is to have in a place.
    pub(super) kept: Option<Part>,
    /// What the merge should give there. It counts only if nothing is taken back anywhere.
    pub(super) page: Page,
}

/// One pass through the document.
#[derive(Default)]
pub(super) struct Pass {
    pub(super) conflicts: Vec<Conflict>,
    pub(super) has_taken_back: bool,
    /// The place in the base, up to the text that is being merged.
    path: PointerBuf,
    /// The block within that text.
    block: Option<Block>,
    /// The outcome of each moved value, or `None` while that is being merged.
    followed: BTreeMap<Name, Option<Outcome>>,
    /// How each side has changed the columns of the table that is being merged.
    pub(super) columns: [Option<Columns>; 2],
}

pub(super) struct Merge<'m> {
    versions: [&'m Snapshot; 3],
    options: &'m JsonOptions,
    moves: Moves,
    /// The changes that are to be taken back, and whether a trial has shown that.
    refused: BTreeMap<Cause, bool>,
    /// The words that an earlier pass has lost or repeated. Every change that carries one is taken back.
    misplaced: BTreeSet<String>,
    pub(super) pass: Pass,
}

impl<'m> Merge<'m> {
    pub(super) fn new(versions: [&'m Snapshot; 3], options: &'m JsonOptions) -> Self {
        let (moves, refused, misplaced, pass) = Default::default();
        Merge { versions, options, moves, refused, misplaced, pass }
    }

    pub(super) fn run(&mut self) -> Outcome {
        for _ in 0..MAX_ROUNDS {
            let outcome = self.run_with_moves();
            // The rest of a write with conflicts is only made on request.
            let is_partial = self.options.skips_conflicts() && !self.pass.conflicts.is_empty();
            let Some(rest) = outcome.kept.as_ref().filter(|_| is_partial) else { return outcome };
            let [base, written, _] = self.versions;
            let misplaced = halves::misplaced_words([&base.shown, &written.shown, rest]);
            if misplaced.is_empty() {
                return outcome;
            }
            self.misplaced.extend(misplaced);
            self.refuse_moves();
        }
        self.take_back(None)
    }

    fn run_with_moves(&mut self) -> Outcome {
        // The two halves of a move lie anywhere, so a pass that finds or refuses one is repeated.
        loop {
            let refuses_moves = self.is_refused(Cause::Moves);
            self.pass = Pass::default();
            let outcome = self.value(self.versions.map(|version| Some(&version.shown)));
            if !self.moves.settle() && refuses_moves == self.is_refused(Cause::Moves) {
                return outcome;
            }
        }
    }

    /// Makes the next run take back the changes for which a trial has given something else than the page.
    pub(super) fn blame(&mut self, causes: Vec<Cause>) {
        self.refused.extend(causes.into_iter().map(|cause| (cause, true)));
    }

    pub(super) fn refuse_moves(&mut self) {
        self.refused.entry(Cause::Moves).or_insert(false);
    }

    pub(super) fn is_refused(&self, cause: Cause) -> bool {
        self.refused.contains_key(&cause)
    }

    /// Whether the write's change of the present place is the other half of one that has been taken back.
    fn is_half(&self, [base, written, _]: Versions<'_>) -> bool {
        halves::carries(&self.misplaced, base, written)
    }

    /// Whether writing 0 to the present counter resets it, instead of subtracting what the writer has seen.
    fn resets_counter(&self) -> bool {
        !self.options.is_declared() || self.options.at(&self.pass.path).selects(Rule::Resettable)
    }

    /// Names the write's change of the present place alike in every pass.
    pub(super) fn cause(&self, [base, written, _]: Versions<'_>) -> Cause {
        let block = self.pass.block.as_ref().map(|block| (&block.path, block.line));
        Cause::At(hash((self.pass.path.as_str(), block, [base, written].map(|it| it.map(|it| it.digest())))))
    }

    /// Runs a step for the entry under a key, or for a block. Conflicts inside a block are named by that block.
    pub(super) fn below<R>(
        &mut self,
        key: &str,
        part: Option<&Part>,
        step: impl FnOnce(&mut Self) -> R,
    ) -> R {
        if let Some(block) = part.and_then(|part| part.as_block()) {
            let outer = self.pass.block.replace(block.clone());
            let result = step(self);
            self.pass.block = outer;
            return result;
        }
        if self.pass.block.is_some() {
            return step(self);
        }
        self.pass.path.push_back(key);
        let result = step(self);
        self.pass.path.pop_back();
        result
    }

    /// The field by which the writer wants the elements of the present list matched.
    pub(super) fn key_field(&self) -> Option<String> {
        self.options.at(&self.pass.path).key_field().map(str::to_owned)
    }

    pub(super) fn take_back(&mut self, base: Option<&Part>) -> Outcome {
        self.pass.has_taken_back = true;
        Outcome { kept: base.cloned(), page: Page::new(Expected::Nothing) }
    }

    pub(super) fn refuse(&mut self, versions: Versions<'_>) -> Outcome {
        let needs_copy =
            self.refused.get(&self.cause(versions)).or(self.refused.get(&Cause::Moves)) == Some(&true);
        self.report(Conflict { needs_copy, ..Conflict::of(versions) });
        self.take_back(versions[0])
    }

    fn report(&mut self, conflict: Conflict) {
        let (inner, line) =
            self.pass.block.as_ref().map_or(("", None), |block| (&block.path[..], block.line));
        self.pass.conflicts.push(Conflict { path: format!("{}{inner}", self.pass.path), line, ..conflict });
    }

    pub(super) fn value(&mut self, versions: Versions<'_>) -> Outcome {
        match versions {
            [base, written, current] if base == written && base == current => {
                Outcome { kept: written.cloned(), page: Page::of(base) }
            }
            [None, Some(written), None] => self.addition(Side::Ours, written),
            [None, None, Some(current)] => self.addition(Side::Theirs, current),
            [base, Some(written), Some(current)] => {
                let cause = self.cause(versions);
                if base == Some(written) {
                    return self.both(base, written, current);
                }
                let has_entries = matches!(written.content(), Content::Map(_) | Content::List(..));
                if self.is_refused(cause) || !has_entries && self.is_half(versions) {
                    return self.refuse(versions);
                }
                let Outcome { kept, page } = self.both(base, written, current);
                // The words of a line may suffer from any change of it, such as a new type, so only the line has a cause.
                Outcome { kept, page: if written.as_words().is_some() { page } else { page.because(cause) } }
            }
            _ => self.removal(versions).unwrap_or_else(|| self.refuse(versions)),
        }
    }

    fn both(&mut self, base: Option<&Part>, written: &Part, current: &Part) -> Outcome {
        let versions = [base, Some(written), Some(current)];
        let is_shared = base != Some(written) && base != Some(current);
        let outcome = |expected| Outcome { kept: Some(written.clone()), page: Page::new(expected) };
        match (base.map(|base| base.content()), written.content(), current.content()) {
            // Two equal increments are two changes, but two resets are one.
            (_, Content::Counter(ours), Content::Counter(theirs))
                if (*ours, *theirs) != (0, 0) || !self.resets_counter() =>
            {
                let start = base.and_then(|base| base.to_value().as_i64()).unwrap_or_default();
                outcome(Expected::Exactly(Shown::new(Content::Counter(
                    theirs.wrapping_add(ours.wrapping_sub(start)),
                ))))
            }
            (None, ..) if written == current => self.take_back(None),
            (None | Some(Content::Map(_)), Content::Map(ours), Content::Map(theirs)) => {
                let empty = BTreeMap::new();
                let old =
                    if let Some(Content::Map(old)) = base.map(|base| base.content()) { old } else { &empty };
                self.map([old, ours, theirs])
            }
            (None | Some(Content::List(..)), Content::List(ours, kind), Content::List(theirs, _)) => {
                self.list([base.map_or(&[], |base| base.elements()), ours, theirs], *kind)
            }
            _ if written == current => self.take_back(base),
            (Some(Content::Block(old)), Content::Block(ours), Content::Block(theirs)) => {
                self.block(versions, [old, ours, theirs])
            }
            // If the write copies this line, the copy still has the marks that others have removed.
            (Some(Content::Words(old)), _, Content::Words(theirs)) if base == Some(written) => {
                outcome(Sentences::new([old, old, theirs]).predict())
            }
            _ if base == Some(written) => {
                Outcome { kept: base.cloned(), ..self.addition(Side::Theirs, current) }
            }
            _ if !is_shared => self.replacement(base, written),
            (Some(Content::Text(old)), Content::Text(ours), Content::Text(theirs)) => {
                let [(form, old), (our_form, our_lines), (their_form, their_lines)] =
                    [old, ours, theirs].map(lines::split);
                if form != our_form || form != their_form {
                    return self.refuse(versions);
                }
                let Outcome { kept, page } = self.list([&old, &our_lines, &their_lines], ListKind::Lines);
                let is_whole = kept.as_ref().is_some_and(|kept| kept.elements() == our_lines);
                let rest = |kept: Part| Shown::new(Content::Text(lines::join(ours, form, kept.elements())));
                let kept = if is_whole { Some(written.clone()) } else { kept.map(rest) };
                Outcome { kept, page: Page::new(Expected::Text(Box::new(page))) }
            }
            (Some(Content::Words(old)), Content::Words(ours), Content::Words(theirs)) => {
                let sentences = Sentences::new([old, ours, theirs]);
                let Some(rest) = sentences.review() else { return outcome(sentences.predict()) };
                for texts in rest.conflicts {
                    self.report(Conflict::quoting(texts));
                }
                self.take_back(Some(&Shown::new(Content::Words(rest.runs))))
            }
            _ => self.refuse(versions),
        }
    }

    /// A value that only the write has put in the place of another. It may have come from elsewhere.
    fn replacement(&mut self, base: Option<&Part>, written: &Part) -> Outcome {
        if matches!(written.content(), Content::Map(_) | Content::List(..))
            || self.moves.of(Side::Ours, written).is_some()
        {
            let Outcome { kept, page } = self.addition(Side::Ours, written);
            return Outcome { kept: kept.or(base.cloned()), page };
        }
        Outcome { kept: Some(written.clone()), page: Page::of(Some(written)) }
    }

    fn map(&mut self, maps: [&BTreeMap<String, Part>; 3]) -> Outcome {
        let (mut kept, mut pages) = (BTreeMap::new(), BTreeMap::new());
        for key in BTreeSet::from_iter(maps.iter().flat_map(|map| map.keys())) {
            let outcome = self.below(key, None, |merge| merge.value(maps.map(|map| map.get(key))));
            kept.extend(outcome.kept.map(|entry| (key.clone(), entry)));
            pages.insert(key.clone(), outcome.page);
        }
        Outcome { kept: Some(Shown::new(Content::Map(kept))), page: Page::new(Expected::Map(pages)) }
    }

    fn block(&mut self, versions: Versions<'_>, blocks: [&Block; 3]) -> Outcome {
        let [base, written, current] = blocks;
        let is_placed_alike =
            |a: &Block, b: &Block| a.within == b.within && a.joint.is_some() == b.joint.is_some();
        let is_moved = !is_placed_alike(base, written);
        if is_moved && !is_placed_alike(base, current) && !is_placed_alike(written, current) {
            self.refuse_moves();
        }
        if is_moved && self.is_refused(Cause::Moves) {
            return self.refuse(versions);
        }
        let Some(Some(head)) = merged_attributes(blocks.map(|block| Some(&block.head))) else {
            return self.refuse(versions);
        };
        let content = self.value(blocks.map(|block| Some(&block.content)));
        let kept =
            content.kept.map(|content| Shown::new(Content::Block(Block { content, ..written.clone() })));
        let placed = if is_moved { written } else { current };
        let page = Page::new(Expected::Block(Block { head, ..placed.clone() }, Box::new(content.page)));
        Outcome { kept, page: if is_moved { page.because(Cause::Moves) } else { page } }
    }

    /// A value that only one side has in this place.
    pub(super) fn addition(&mut self, side: Side, part: &Part) -> Outcome {
        let versions = [None, Some(part), None];
        let cause = self.cause(versions);
        if let Some(name) = Name::of(part).filter(|_| self.pass.block.is_none()) {
            self.moves.note_addition(
                side,
                name,
                Site { path: self.pass.path.clone(), value: part.clone(), other: None },
            );
        }
        if side == Side::Ours && self.is_half(versions) {
            return self.refuse(versions);
        }
        if let Some([old, _]) = self.moves.of(side, part).cloned() {
            return match side {
                Side::Theirs => Outcome { kept: None, ..self.follow(&old) },
                // The conflict is named by the old place.
                Side::Ours if self.is_refused(Cause::Moves) || old.other.is_none() => self.take_back(None),
                Side::Ours => {
                    let Outcome { kept, page } = self.follow(&old);
                    Outcome { kept, page: page.because(Cause::Moves) }
                }
            };
        }
        if side == Side::Ours && self.is_refused(cause) {
            return self.refuse(versions);
        }
        let (none, nothing) = (BTreeMap::new(), &[][..]);
        let Outcome { kept, page } = match (part.content(), side) {
            (Content::Map(entries), Side::Ours) => self.map([&none, entries, &none]),
            (Content::Map(entries), Side::Theirs) => self.map([&none, &none, entries]),
            (Content::List(elements, kind), Side::Ours) => self.list([nothing, elements, nothing], *kind),
            (Content::List(elements, kind), Side::Theirs) => self.list([nothing, nothing, elements], *kind),
            _ => Outcome { kept: Some(part.clone()), page: Page::of(Some(part)) },
        };
        if side == Side::Ours {
            Outcome { kept, page: page.because(cause) }
        } else {
            Outcome { kept: None, page }
        }
    }

    /// A value of the base that at least one side lacks here. Returns `None` for a conflict, which the caller reports.
    pub(super) fn removal(&mut self, versions: Versions<'_>) -> Option<Outcome> {
        let [Some(base), written, current] = versions else { return None };
        let name = Name::of(base).filter(|_| self.pass.block.is_none());
        for (side, own, other) in [(Side::Ours, written, current), (Side::Theirs, current, written)] {
            if let Some(name) = name.filter(|_| own.is_none()) {
                let site = Site { path: self.pass.path.clone(), value: base.clone(), other: other.cloned() };
                self.moves.note_removal(side, name, site);
            }
        }
        let [ours, theirs] = [Side::Ours, Side::Theirs].map(|side| self.moves.of(side, base).cloned());
        // A record in the trash keeps the other side's edits.
        let is_in_trash =
            |version: usize| name.is_some_and(|name| self.versions[version].trash.contains(&name));
        let (cause, absent) = (self.cause(versions), Page::of(None));
        match (written, current, ours, theirs) {
            _ if self.is_half(versions) => None,
            (None, Some(_), Some(_), _) if self.is_refused(Cause::Moves) => None,
            (None, Some(_), Some(_), _) => Some(Outcome { kept: None, page: absent.because(Cause::Moves) }),
            (None, Some(current), None, _) => {
                let is_safe = (current == base || is_in_trash(1)) && !self.is_refused(cause);
                is_safe.then(|| Outcome { kept: None, page: absent.because(cause) })
            }
            (Some(_), _, _, Some([old, _])) => Some(Outcome { page: absent, ..self.follow(&old) }),
            (Some(written), _, _, None) => (written == base || is_in_trash(2))
                .then(|| Outcome { kept: Some(written.clone()), page: absent }),
            (None, None, None, None) => Some(self.take_back(Some(base))),
            // If both have moved it to one list, the write only edits it.
            (None, None, Some([old, ours]), Some([_, theirs]))
                if ours.path.parent() == theirs.path.parent() =>
            {
                let edited = self.follow(&old).kept;
                Some(self.take_back(edited.as_ref()))
            }
            (None, None, ..) => None,
        }
    }

    /// Merges the versions of a moved value, wherever they are. `old` is its place in the base.
    fn follow(&mut self, old: &Site) -> Outcome {
        let unknown = Outcome { kept: Some(old.value.clone()), page: Page::new(Expected::Nothing) };
        let Some(name) = Name::of(&old.value) else { return unknown };
        // If each side has moved one record into the other, no page is right.
        if let Some(outcome) = self.pass.followed.get(&name) {
            return outcome.clone().unwrap_or(unknown);
        }
        self.pass.followed.insert(name, None);
        let [written, current] =
            [Side::Ours, Side::Theirs].map(|side| match self.moves.of(side, &old.value) {
                Some([_, new]) => Some(new.value.clone()),
                None => old.other.clone(),
            });
        let outer = std::mem::replace(&mut self.pass.path, old.path.clone());
        let outcome = match (written, current) {
            (Some(written), Some(current)) => self.value([Some(&old.value), Some(&written), Some(&current)]),
            (_, current) => Outcome { page: Page::of(current.as_ref()), ..unknown },
        };
        self.pass.path = outer;
        self.pass.followed.insert(name, Some(outcome.clone()));
        outcome
    }
}

/// The head of a block, or a part of it, with the changes of both sides. `None` if they have given one attribute two values.
fn merged_attributes([base, written, current]: Versions<'_>) -> Option<Option<Part>> {
    if written == base || written == current {
        return Some(current.cloned());
    }
    if current == base {
        return Some(written.cloned());
    }
    let (Content::Map(ours), Content::Map(theirs)) = (written?.content(), current?.content()) else {
        return None;
    };
    let mut merged = BTreeMap::new();
    for key in ours.keys().chain(theirs.keys()) {
        let old =
            base.and_then(|base| if let Content::Map(old) = base.content() { old.get(key) } else { None });
        merged.extend(
            merged_attributes([old, ours.get(key), theirs.get(key)])?.map(|value| (key.clone(), value)),
        );
    }
    Some(Some(Shown::new(Content::Map(merged))))
}
