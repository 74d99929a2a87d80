//! Edits a text: its characters by a diff, and then the marks of those that stay.

use std::borrow::Cow;

use crdt_core::util::sorted::SortedMap;
use crdt_doc::{Value, diff_text};

use super::super::super::block::Kind;
use super::super::rich::mark_type;
use super::super::tree::{Class, Part};
use super::align::{self, Child};
use super::input::{self, Demand, Run};
use super::planner::{Planner, Siblings, Site, Tie};
use super::stage::{self, Op};
use super::{Refusal, hash, lists};

/// The most marks on one character. Each edit of a text goes through all of them.
const MAX_MARKS: usize = 256;

/// The characters that stand for embeds in the diff. They are for private use.
const EMBEDS: std::ops::Range<u32> = 0xf_0000..0x10_fffe;

/// The number of each mark's value, by the mark's key.
type Keyed<'k> = SortedMap<Cow<'k, str>, u32>;

/// Whose conventions a text follows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Quill, whose embeds are plain values.
    Delta,
    /// Lexical and Slate, whose embeds are shared types.
    Nested,
    /// ProseMirror, which can have several marks of one type.
    Nodes,
}

struct OldRun<'v, 'a> {
    /// The index of the text that it is in.
    site: usize,
    part: &'v Part<'a>,
    marks: Keyed<'a>,
}

struct NewRun<'w> {
    insert: &'w Value,
    /// The name of each mark, the number of its value, and the hash that its key has if it overlaps others.
    marks: Vec<(&'w str, u32, u32)>,
    /// The old run that an embed continues, in its place or elsewhere.
    source: Option<usize>,
}

impl<'v, 'a> Planner<'v, 'a> {
    /// Gives the concatenation of some texts these runs.
    pub(super) fn text(
        &mut self,
        sites: &[Site<'v, 'a>],
        wanted: &[Run<'_>],
        style: Style,
    ) -> Result<(), Refusal> {
        let parts = || {
            sites
                .iter()
                .enumerate()
                .flat_map(|(index, site)| site.children().iter().map(move |it| (index, it)))
        };
        if parts()
            .map(|(_, (_, marks))| marks.len())
            .chain(wanted.iter().map(|run| run.marks.len()))
            .any(|n| n > MAX_MARKS)
        {
            return Err(Refusal::new(format!(
                "a text with more than {MAX_MARKS} marks on one character cannot be written"
            )));
        }
        let mut old = Vec::new();
        for (site, (part, marks)) in parts().filter(|(site, _)| sites[*site].tie == Tie::Itself) {
            let marks = marks.iter().map(|(key, json)| ((*key).into(), self.stage.mark(json))).collect();
            old.push(OldRun { site, part, marks });
        }
        let mut new = Vec::new();
        for run in wanted {
            let marks =
                run.marks.iter().map(|(name, json)| (*name, self.stage.mark(json), hash(json.as_bytes())));
            new.push(NewRun { insert: &run.insert, marks: marks.collect(), source: None });
        }
        match_embeds(&old, &mut new);

        let (before, after) = characters(&old, &new);
        let mut editor = Editor {
            siblings: Siblings::of(parts().map(|(_, (part, _))| part)),
            planner: self,
            old: &old,
            new: &new,
            style,
            last: None,
            ops: sites.iter().map(|_| Vec::new()).collect(),
        };
        editor.run(&before, &after)?;
        for (site, ops) in sites.iter().zip(editor.ops) {
            self.stage.splice(&site.target, ops);
        }
        Ok(())
    }
}

fn match_embeds(old: &[OldRun<'_, '_>], new: &mut [NewRun<'_>]) {
    let embeds: Vec<usize> =
        (0..old.len()).filter(|index| !matches!(old[*index].part, Part::Text(_))).collect();
    let wanted: Vec<_> = new.iter_mut().filter(|run| run.insert.as_str().is_none()).collect();
    let before: Vec<_> = embeds.iter().map(|index| lists::child(old[*index].part)).collect();
    let after: Vec<_> = wanted.iter().map(|run| Child::value(run.insert, None)).collect();
    for (run, matched) in wanted.into_iter().zip(align::by_content(&before, &after)) {
        run.source = align::source(matched).map(|from| embeds[from]);
    }
}

/// The characters of each old and each new run. An embed has the same character as the one that it continues.
fn characters<'t>(
    old: &'t [OldRun<'_, '_>],
    new: &'t [NewRun<'_>],
) -> (Vec<Cow<'t, str>>, Vec<Cow<'t, str>>) {
    let embed = |run: Option<usize>| {
        let character = run.and_then(|run| char::from_u32(EMBEDS.start + (run % EMBEDS.len()) as u32));
        Cow::Owned(character.unwrap_or('\u{fffc}').to_string())
    };
    let before = old.iter().enumerate().map(|(index, run)| match run.part {
        Part::Text(text) => Cow::Borrowed(&**text),
        _ => embed(Some(index)),
    });
    let after = new.iter().map(|run| run.insert.as_str().map_or_else(|| embed(run.source), Cow::Borrowed));
    (before.collect(), after.collect())
}

/// Goes through the characters of some runs.
struct Cursor<'t> {
    runs: std::iter::Enumerate<std::slice::Iter<'t, Cow<'t, str>>>,
    index: usize,
    rest: &'t str,
    /// How many characters `rest` has.
    left: usize,
}

impl<'t> Cursor<'t> {
    fn new(runs: &'t [Cow<'t, str>]) -> Self {
        Cursor { runs: runs.iter().enumerate(), index: 0, rest: "", left: 0 }
    }

    /// How many characters the present run has left. That is 0 only at the end of the last run.
    fn available(&mut self) -> usize {
        while self.left == 0
            && let Some((index, run)) = self.runs.next()
        {
            (self.index, self.rest, self.left) = (index, run, run.chars().count());
        }
        self.left
    }

    /// Takes up to `wanted` characters of one run, and subtracts them. Returns them with the index of the run.
    fn take(&mut self, wanted: &mut usize) -> Option<(usize, &'t str)> {
        let count = Some(self.available().min(*wanted)).filter(|count| *count > 0)?;
        let end = self.rest.char_indices().nth(count).map_or(self.rest.len(), |(at, _)| at);
        let (taken, rest) = self.rest.split_at(end);
        (self.rest, self.left) = (rest, self.left - count);
        *wanted -= count;
        Some((self.index, taken))
    }
}

struct Editor<'e, 'v, 'a> {
    planner: &'e mut Planner<'v, 'a>,
    old: &'e [OldRun<'v, 'a>],
    new: &'e [NewRun<'e>],
    siblings: Siblings<'v, 'a>,
    style: Style,
    /// The old run that was passed last.
    last: Option<usize>,
    /// The operations of each text.
    ops: Vec<Vec<Op>>,
}

impl<'e> Editor<'e, '_, '_> {
    fn run(&mut self, before: &[Cow<'_, str>], after: &[Cow<'_, str>]) -> Result<(), Refusal> {
        let (mut old, mut new, mut position) = (Cursor::new(before), Cursor::new(after), 0);
        for (range, inserted) in diff_text(&before.concat(), &after.concat()) {
            self.keep(&mut old, &mut new, range.start - position)?;
            let (mut deleted, mut inserted) = (range.len(), inserted.chars().count());
            position = range.start + inserted;
            while let Some((from, text)) = old.take(&mut deleted) {
                self.delete(from, text);
            }
            while let Some((to, text)) = new.take(&mut inserted) {
                self.insert(to, text)?;
            }
        }
        self.keep(&mut old, &mut new, usize::MAX)
    }

    fn keep(&mut self, old: &mut Cursor<'_>, new: &mut Cursor<'_>, mut count: usize) -> Result<(), Refusal> {
        while let Some((from, text)) = old.take(&mut count.min(new.available()))
            && let Some((to, _)) = new.take(&mut text.chars().count())
        {
            count -= text.chars().count();
            let (part, run) = (self.old[from].part, &self.new[to]);
            let stays = match part {
                Part::Text(_) => run.insert.as_str().is_some(),
                _ => {
                    run.source == Some(from)
                        && self.planner.at(to, |it| it.at("insert", |it| it.update(part, run.insert)))?
                }
            };
            if !stays {
                self.delete(from, text);
                self.insert(to, text)?;
                continue;
            }
            self.last = Some(from);
            let (marks, wanted) = (&self.old[from].marks, self.marks(to));
            let removed =
                marks.keys().filter(|key| !wanted.contains_key(&***key)).map(|key| (key.to_string(), None));
            let changed = wanted.iter().filter(|(key, value)| marks.get(&***key) != Some(value));
            let changes =
                removed.chain(changed.map(|(key, value)| (key.to_string(), Some(*value)))).collect();
            self.push(Op::Retain(self.units(from, text), changes));
        }
        Ok(())
    }

    fn delete(&mut self, from: usize, text: &str) {
        self.last = Some(from);
        self.push(Op::Delete(self.units(from, text)));
    }

    fn insert(&mut self, to: usize, text: &str) -> Result<(), Refusal> {
        let marks = self.marks(to).into_iter().map(|(key, value)| (key.into_owned(), Some(value))).collect();
        let (insert, siblings) = (self.new[to].insert, self.siblings);
        if insert.as_str().is_some() {
            self.push(Op::Text(text.to_owned(), marks));
            return Ok(());
        }
        let (value, demand) = input::demand(insert);
        let original = self.new[to].source.map(|from| (self.old[from].part, Tie::Original));
        let is_shared = match original.or_else(|| siblings.like(value)) {
            _ if demand != Demand::Any => demand == Demand::Shared,
            Some((part, _)) => !matches!(part, Part::Embed(_)),
            None => self.style == Style::Nested || input::class_of(value) == Some(Class::XmlText),
        };
        let number = if is_shared {
            self.planner.at(to, |it| it.at("insert", |it| it.create(insert, original, siblings)))?
        } else {
            input::check_plain(value).map_err(|refusal| refusal.under("insert").under(to))?;
            self.planner.stage.content(stage::strings(Kind::Embed, &[&value.to_string()]))
        };
        self.push(Op::Embed(number, marks));
        Ok(())
    }

    fn push(&mut self, op: Op) {
        self.ops[self.last.map_or(0, |run| self.old[run].site)].push(op);
    }

    fn units(&self, from: usize, text: &str) -> u64 {
        if matches!(self.old[from].part, Part::Text(_)) { text.encode_utf16().count() as u64 } else { 1 }
    }

    /// The marks of a new run under their keys. Those of text nodes keep the keys that they have in the last old run.
    fn marks(&self, to: usize) -> Keyed<'e> {
        let (marks, old) = (&self.new[to].marks, self.last.map(|run| &self.old[run].marks));
        let mut keyed = Keyed::new();
        for &(name, value, hash) in marks {
            let is_present = |(key, old): &(&Cow<'_, str>, &u32)| **old == value && mark_type(key) == name;
            let key = if self.style != Style::Nodes {
                name.into()
            } else if let Some((key, _)) = old.into_iter().flatten().find(is_present) {
                key.to_string().into()
            } else if self.planner.may_overlap(name) || marks.iter().any(|it| it.0 == name && it.1 != value) {
                format!("{name}--{hash:08x}").into()
            } else {
                name.into()
            };
            keyed.insert(key, value);
        }
        keyed
    }
}
