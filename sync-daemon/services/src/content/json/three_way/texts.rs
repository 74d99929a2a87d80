//! Reviews the words that a write has changed in a block or a line. A sentence is written or left out as a whole.

use crdt::doc::Value;

use super::review::{Change, Review, Side, readable};
use super::text::{Character, Text, to_runs, to_string};
use super::words::{Hunk, Words};

/// The words of one text in the base, the write and the document, and what each side has changed.
struct Texts<'v> {
    base: Words<'v>,
    written: Words<'v>,
    current: Words<'v>,
    our_hunks: Vec<Hunk>,
    their_hunks: Vec<Hunk>,
    their_sentences: Vec<Hunk>,
}

impl<'v> Texts<'v> {
    fn new(texts: [Text<'v>; 3]) -> Self {
        let [base, written, current] = texts.map(Words::new);
        let our_hunks = base.hunks(&written);
        let their_hunks = base.hunks(&current);
        let their_sentences = base.by_sentence(&their_hunks);
        Texts { base, written, current, our_hunks, their_hunks, their_sentences }
    }

    fn words_of(&self, side: Side) -> &Words<'v> {
        match side {
            Side::Ours => &self.written,
            Side::Theirs => &self.current,
        }
    }

    /// The hunks that overlap another one in the base, or have only spaces in between.
    fn touching<'h>(&self, hunks: &'h [Hunk], other: &Hunk) -> &'h [Hunk] {
        let range = self.base.widen(&other.old);
        let first = hunks.partition_point(|hunk| hunk.old.end < range.start);
        let end = hunks.partition_point(|hunk| hunk.old.start <= range.end);
        &hunks[first..end]
    }

    /// Whether their hunk makes our change. After the same insertion, they may have typed on.
    fn is_same(&self, ours: &Hunk, theirs: &Hunk) -> bool {
        let written = self.written.without_spaces(ours.new.clone());
        let current = self.current.without_spaces(theirs.new.clone());
        if ours.old.is_empty() && theirs.old.is_empty() && !written.is_empty() {
            return current.starts_with(&written);
        }
        let [ours_new, theirs_new] = [(&self.written, ours), (&self.current, theirs)]
            .map(|(words, hunk)| to_string(words.characters(hunk.new.clone())));
        ours.old == theirs.old && written == current && ours_new == theirs_new
    }

    /// Whether two hunks that touch would repeat words, or fill one gap in a sentence twice.
    fn compete(&self, ours: &Hunk, theirs: &Hunk) -> bool {
        let written = self.written.without_spaces(ours.new.clone());
        let current = self.current.without_spaces(theirs.new.clone());
        if written.is_empty() || current.is_empty() {
            return false;
        }
        if ours.old.is_empty() && theirs.old.is_empty() {
            // The end of the text may be the middle of a sentence, which one side ends and the other continues.
            let ends_clause = written[0].ends_clause() || current[0].ends_clause();
            return ends_clause
                || !self.base.is_between_sentences(ours.old.start)
                || written.starts_with(&current);
        }
        let has_insertion = ours.old.is_empty() || theirs.old.is_empty();
        has_insertion && written.iter().any(|word| word.is_alphanumeric() && current.contains(word))
    }

    /// Whether a hunk of one side has new words that lose all words around them to the `other`.
    fn is_stranded(&self, side: Side, hunk: &Hunk, other: &Hunk) -> bool {
        let words = self.words_of(side);
        if words.without_spaces(hunk.new.clone()).is_empty() {
            return false;
        }
        if other.old.start < hunk.old.start && hunk.old.end < other.old.end {
            return true;
        }
        let deletes_sentences = other.new.is_empty()
            && self.base.is_between_sentences(other.old.start)
            && self.base.is_between_sentences(other.old.end);
        let joint = if hunk.old.start >= other.old.end { hunk.new.start } else { hunk.new.end };
        deletes_sentences && hunk.old.is_empty() && !words.is_between_sentences(joint)
    }
}

impl Review<'_> {
    /// Returns the written text with the changes that stay.
    pub(super) fn text(&mut self, texts: [Text<'_>; 3], is_string: bool) -> Value {
        let texts = Texts::new(texts);
        let mut rest = Vec::new();
        let mut copied = 0;
        for sentence in texts.base.by_sentence(&texts.our_hunks) {
            rest.extend(texts.written.characters(copied..sentence.new.start));
            rest.extend(self.sentence(&texts, &sentence));
            copied = sentence.new.end;
        }
        rest.extend(texts.written.characters(copied..texts.written.len()));
        if is_string { to_string(&rest).into() } else { to_runs(&rest) }
    }

    /// Returns the characters that take the place of the write's changes in one sentence.
    fn sentence<'v>(&mut self, texts: &Texts<'v>, ours: &Hunk) -> Vec<Character<'v>> {
        let old = texts.base.characters(ours.old.clone());
        let new = texts.written.characters(ours.new.clone());
        let rivals = texts.touching(&texts.their_sentences, ours);
        if rivals.is_empty() && !self.takes_back_moves() {
            return new.to_vec();
        }
        let change = self.change_of(Side::Ours, texts, ours);
        if change.is_move && rivals.iter().any(|theirs| texts.is_same(ours, theirs)) {
            // A kind that moves text makes two equal moves only once.
            if !change.is_suspect && !self.takes_back_moves() {
                return new.to_vec();
            }
            self.take_back(&change);
            return old.to_vec();
        }

        let they_move = rivals.iter().any(|theirs| self.change_of(Side::Theirs, texts, theirs).is_move);
        let moves = [change.is_move, they_move];
        let reviewed = if self.is_unwanted(&change) { Err(ours) } else { self.words(texts, ours, moves) };
        match reviewed {
            Ok(rest) => {
                if rest.len() != new.len() || to_string(&rest) != to_string(new) {
                    self.take_back(&change);
                }
                rest
            }
            Err(hunk) => {
                let [base, written, current] = quote(texts, hunk);
                self.refuse(&change, [Some(&base), Some(&written), Some(&current)]);
                old.to_vec()
            }
        }
    }

    /// Returns a sentence of the write without the changes that others have made too, or else the hunk that conflicts.
    /// `moves` says for each side whether its words there have gone to another place, or come from one.
    fn words<'t, 'v>(
        &self,
        texts: &'t Texts<'v>,
        sentence: &Hunk,
        moves: [bool; 2],
    ) -> Result<Vec<Character<'v>>, &'t Hunk> {
        let [we_move, they_move] = moves;
        let has_move = we_move || they_move;
        let is_in_sentence =
            |hunk: &&Hunk| sentence.old.start <= hunk.old.start && hunk.old.end <= sentence.old.end;
        let mut rest = Vec::new();
        let mut copied = sentence.new.start;
        for ours in texts.touching(&texts.our_hunks, sentence).iter().filter(is_in_sentence) {
            rest.extend(texts.written.characters(copied..ours.new.start));
            copied = ours.new.end;
            let rivals = texts.touching(&texts.their_hunks, ours);
            if !has_move && rivals.iter().any(|theirs| texts.is_same(ours, theirs)) {
                rest.extend(texts.base.characters(ours.old.clone()));
                continue;
            }
            for theirs in rivals {
                // That change is left to them, so it does not stand in the way of this one.
                if !has_move
                    && texts.touching(&texts.our_hunks, theirs).iter().any(|it| texts.is_same(it, theirs))
                {
                    continue;
                }
                // Words that both have deleted need not be deleted by the write.
                if !has_move && ours.new.is_empty() && theirs.new.is_empty() {
                    let start = ours.old.start.max(theirs.old.start);
                    let end = ours.old.end.min(theirs.old.end).max(start);
                    rest.extend(texts.base.characters(start..end));
                    continue;
                }
                let is_misplaced = if has_move {
                    we_move && self.is_left_behind(&texts.current, theirs)
                        || they_move && self.is_left_behind(&texts.written, ours)
                } else {
                    texts.compete(ours, theirs)
                        || self.is_short_move(texts, ours) && self.is_left_behind(&texts.current, theirs)
                        || texts.is_stranded(Side::Theirs, theirs, ours)
                        || texts.is_stranded(Side::Ours, ours, theirs)
                };
                let is_suspect = self.change_of(Side::Ours, texts, ours).is_suspect
                    || self.change_of(Side::Theirs, texts, theirs).is_suspect;
                if is_misplaced || is_suspect {
                    return Err(ours);
                }
            }
            rest.extend(texts.written.characters(ours.new.clone()));
        }
        Ok(rest)
    }

    /// Whether the few words that one of our hunks deletes turn up elsewhere. That may be chance.
    fn is_short_move(&self, texts: &Texts<'_>, ours: &Hunk) -> bool {
        ours.new.is_empty() && self.change(Side::Ours, Some(&texts.base.runs(ours.old.clone())), None).is_move
    }

    /// Whether the merge has parted new words from their neighbours. It does if those were moved by copying them.
    fn is_left_behind(&self, words: &Words<'_>, hunk: &Hunk) -> bool {
        let contexts = words.contexts(hunk.new.clone());
        let has_neighbours = !words.without_spaces(hunk.new.clone()).is_empty() && !contexts.is_empty();
        has_neighbours && !contexts.iter().any(|context| self.merge_contains(context))
    }

    /// The same for any of the words that one side has added to a block.
    pub(super) fn has_left_words_behind(&self, base: &Value, changed: &Value) -> bool {
        let strings = [base, changed].map(|block| Value::from(readable(block)));
        let [Some(base), Some(changed)] = strings.each_ref().map(|string| Text::of(Some(string))) else {
            return false;
        };
        let changed = Words::new(changed);
        Words::new(base).hunks(&changed).iter().any(|hunk| self.is_left_behind(&changed, hunk))
    }

    fn change_of(&self, side: Side, texts: &Texts<'_>, hunk: &Hunk) -> Change {
        let old = texts.base.runs(hunk.old.clone());
        let new = texts.words_of(side).runs(hunk.new.clone());
        self.change(side, Some(&old), Some(&new))
    }
}

/// What each version has in the place of one of our hunks.
fn quote(texts: &Texts<'_>, ours: &Hunk) -> [Value; 3] {
    let base = texts.base.characters(ours.old.clone());
    let written = texts.written.characters(ours.new.clone());
    let rivals = texts.touching(&texts.their_hunks, ours);
    let current = match (rivals.first(), rivals.last()) {
        (Some(first), Some(last)) => texts.current.characters(first.new.start..last.new.end),
        _ => base,
    };
    [base, written, current].map(|characters| to_string(characters).into())
}
