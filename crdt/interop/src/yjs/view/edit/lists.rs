//! Edits the elements of arrays, and the content of XML elements. Yjs has no move, so a moved child is copied.

use std::ops::Range;

use crdt_core::util::sorted::SortedSet;
use crdt_doc::{ElementMatch, Value};

use super::super::tree::{Class, Marks, Part};
use super::super::{rich, show};
use super::Refusal;
use super::align::{self, Child};
use super::input::{self, Run, field};
use super::plain::is_same;
use super::planner::{Planner, Siblings, Site, Tie, type_content};
use super::stage::{Op, Target};
use super::text::Style;

/// How many words of a text are searched for in another.
const MAX_WORDS: usize = 64;

type Children<'v, 'a> = &'v [(Part<'a>, Marks<'a>)];

/// What is compared of an element or an embed.
pub(super) fn child(part: &Part<'_>) -> Child {
    let plain = matches!(part, Part::Node(_)).then(|| show::part(part.clone()));
    Child::value(&rich::part(part.clone()), plain.as_ref())
}

/// How many units of Yjs some children take.
fn units(children: Children<'_, '_>) -> u64 {
    let len = |part: &Part<'_>| if let Part::Text(text) = part { text.encode_utf16().count() } else { 1 };
    children.iter().map(|(part, _)| len(part) as u64).sum()
}

impl<'v, 'a> Planner<'v, 'a> {
    /// Deletes all children of a type.
    pub(super) fn clear(&mut self, site: &Site<'v, 'a>) {
        if !site.children().is_empty() {
            self.stage.splice(&site.target, vec![Op::Delete(units(site.children()))]);
        }
    }

    pub(super) fn list(&mut self, site: &Site<'v, 'a>, wanted: &[Value]) -> Result<(), Refusal> {
        let old = site.children();
        let matches = match self.known_sources(site) {
            _ if site.tie == Tie::Sibling || old.is_empty() => vec![ElementMatch::New; wanted.len()],
            Some(sources) => align::by_sources(&[], &[], sources.iter().copied(), false),
            None => {
                let new: Vec<_> = wanted.iter().map(|value| Child::value(value, None)).collect();
                align::by_content(&old.iter().map(|(part, _)| child(part)).collect::<Vec<_>>(), &new)
            }
        };
        let siblings = Siblings::of(old.iter().map(|(part, _)| part));
        let (mut ops, mut next) = (Vec::new(), 0);
        for (index, (value, matched)) in wanted.iter().zip(matches).enumerate() {
            let source = align::source(matched).and_then(|from| old.get(from)).map(|(part, _)| part);
            if let (Tie::Itself, ElementMatch::Kept(from), Some(part)) = (site.tie, matched, source)
                && self.at(index, |this| this.update(part, value))?
            {
                ops.extend((from > next).then(|| Op::Delete((from - next) as u64)));
                ops.push(Op::Retain(1, Vec::new()));
                next = from + 1;
                continue;
            }
            let number =
                self.at(index, |this| this.create(value, source.map(|it| site.model(it)), siblings))?;
            ops.push(Op::Embed(number, Vec::new()));
        }
        if site.tie == Tie::Itself && next < old.len() {
            ops.push(Op::Delete((old.len() - next) as u64));
        }
        self.stage.splice(&site.target, ops);
        Ok(())
    }

    pub(super) fn content(&mut self, site: &Site<'v, 'a>, wanted: &[Value]) -> Result<(), Refusal> {
        let old = Group::all(if site.tie == Tie::Sibling { &[] } else { site.children() });
        let mut start = 0;
        let range = |nodes: &[Value]| {
            start += nodes.len();
            start - nodes.len()..start
        };
        let new: Vec<_> =
            wanted.chunk_by(|a, b| input::is_text_node(a) && input::is_text_node(b)).map(range).collect();
        let mut matches = self.match_content(site, &old, &new, wanted);

        if site.tie == Tie::Itself {
            join_into_earlier_text(&old, &new, wanted, &mut matches);
        }

        let (mut ops, mut next) = (Vec::new(), 0);
        for (range, matched) in new.into_iter().zip(matches) {
            let source = align::source(matched).map(|from| &old[from]);
            if let (Tie::Itself, ElementMatch::Kept(from)) = (site.tie, matched)
                && self.update_group(&old[from], wanted, range.clone())?
            {
                ops.extend(old[next..from].iter().map(Group::removal));
                ops.push(Op::Retain(old[from].children.len() as u64, Vec::new()));
                next = from + 1;
            } else {
                ops.extend(
                    self.create_group(source, wanted, range)?.map(|number| Op::Embed(number, Vec::new())),
                );
            }
        }
        match &old[next..] {
            _ if site.tie != Tie::Itself => {}
            // What someone is typing would be deleted with its `Y.XmlText`, so the last one is only emptied. Elsewhere,
            // an empty one would make y-prosemirror rewrite the texts after it at the next keystroke.
            [before @ .., last] if last.is_text => {
                ops.extend(before.iter().map(Group::removal));
                self.text(&last.sites(), &[], Style::Nodes)?;
            }
            rest => ops.extend(rest.iter().map(Group::removal)),
        }
        self.stage.splice(&site.target, ops);
        Ok(())
    }

    fn match_content(
        &self,
        site: &Site<'v, 'a>,
        old: &[Group<'v, 'a>],
        new: &[Range<usize>],
        wanted: &[Value],
    ) -> Vec<ElementMatch> {
        if old.is_empty() {
            return vec![ElementMatch::New; new.len()];
        }
        let child = |nodes: &[Value]| match nodes {
            [node] if !input::is_text_node(node) => Child::node(node),
            texts => Child::node(&Value::List(texts.to_vec())),
        };
        let before: Vec<_> = old.iter().map(|group| child(&group.nodes)).collect();
        let after: Vec<_> = new.iter().map(|range| child(&wanted[range.clone()])).collect();
        let Some(sources) = self.known_sources(site) else { return align::by_content(&before, &after) };
        let groups = old.iter().enumerate().flat_map(|(index, group)| group.nodes.iter().map(move |_| index));
        let (groups, mut next): (Vec<usize>, _) = (groups.collect(), 0);
        let source = |range: &Range<usize>| {
            let from = sources.get(range.clone())?.iter().flatten().filter_map(|index| groups.get(*index));
            // A text that the patch has split continues only in its first part.
            let from = from.copied().find(|from| *from >= next)?;
            next = from + 1;
            Some(from)
        };
        align::by_sources(&before, &after, new.iter().map(source), true)
    }

    /// Edits a group in place if that is possible, and returns whether it was.
    fn update_group(
        &mut self,
        old: &Group<'v, 'a>,
        wanted: &[Value],
        range: Range<usize>,
    ) -> Result<bool, Refusal> {
        let (index, nodes) = (range.start, &wanted[range.clone()]);
        if old.nodes.len() == nodes.len() && old.nodes.iter().zip(nodes).all(|(old, new)| is_same(old, new)) {
            return Ok(true);
        }
        match (old.is_text, input::is_text_node(&nodes[0])) {
            (true, true) => self.text(&old.sites(), &runs(wanted, range)?, Style::Nodes).map(|()| true),
            (false, false) => self.at(index, |this| this.update(&old.children[0].0, &nodes[0])),
            _ => Ok(false),
        }
    }

    /// Stages an element or a text, and returns its number. Text nodes without characters need none.
    fn create_group(
        &mut self,
        original: Option<&Group<'v, 'a>>,
        wanted: &[Value],
        range: Range<usize>,
    ) -> Result<Option<u32>, Refusal> {
        let node = &wanted[range.start];
        if input::is_text_node(node) {
            let runs = runs(wanted, range)?;
            if runs.iter().all(|run| run.insert.as_str() == Some("")) {
                return Ok(None);
            }
            let number = self.stage.content(type_content(Class::XmlText));
            return self
                .text(&[Site::empty(Target::New(number))], &runs, Style::Nodes)
                .map(|()| Some(number));
        }
        self.at(range.start, |this| {
            if let Some([(Part::Node(original), _)]) = original.map(|group| group.children)
                && let Some(number) = this.create_like(original, Tie::Original, node)?
            {
                return Ok(Some(number));
            }
            let class = match input::type_of(node) {
                Some("text") => return Err(Refusal::new("a text node needs `text`")),
                Some(name) => Class::XmlElement(name),
                None if field(node, "delta").is_some() => Class::XmlText,
                None => return Err(Refusal::new("a node must be an object with a `type`")),
            };
            this.create_type(class, node).map(Some)
        })
    }
}

/// When the inline node before the last text is removed, lets the joined text continue the one before that node. The last
/// one can then stay as an empty text, so that concurrent typing survives on both sides.
fn join_into_earlier_text(
    old: &[Group<'_, '_>],
    new: &[Range<usize>],
    wanted: &[Value],
    matches: &mut [ElementMatch],
) {
    let Some((last, before)) = old.split_last().filter(|(last, _)| last.is_text) else { return };
    let Some(to) = matches.iter().position(|matched| *matched == ElementMatch::Kept(before.len())) else {
        return;
    };
    let taken = SortedSet::from_iter(matches.iter().filter_map(|matched| align::source(*matched)));
    let mut free = (0..before.len()).rev().take_while(|from| !taken.contains(from));
    let Some(from) = free.find(|from| before[*from].is_text) else { return };
    let characters =
        |nodes: &[Value]| String::from_iter(nodes.iter().filter_map(|node| field(node, "text")?.as_str()));
    let (earlier, joined) = (characters(&before[from].nodes), characters(&wanted[new[to].clone()]));
    // An earlier text of which nothing remains is meant to be deleted.
    if joined != characters(&last.nodes)
        && earlier.split_whitespace().take(MAX_WORDS).any(|word| joined.contains(word))
    {
        matches[to] = ElementMatch::Kept(from);
    }
}

fn runs(nodes: &[Value], range: Range<usize>) -> Result<Vec<Run<'_>>, Refusal> {
    range.map(|index| input::text_node(&nodes[index]).map_err(|refusal| refusal.under(index))).collect()
}

/// One child of an element, or adjacent texts, which read as one.
struct Group<'v, 'a> {
    children: Children<'v, 'a>,
    is_text: bool,
    /// What the rich view shows of it.
    nodes: Vec<Value>,
}

impl<'v, 'a> Group<'v, 'a> {
    fn all(children: Children<'v, 'a>) -> Vec<Self> {
        let is_text =
            |child: &(Part<'_>, Marks<'_>)| matches!(&child.0, Part::Node(node) if node.is_inline_text());
        let group = |children: Children<'v, 'a>| Group {
            children,
            is_text: children.iter().all(is_text),
            nodes: rich::content(children.to_vec()),
        };
        children.chunk_by(|a, b| is_text(a) && is_text(b)).map(group).collect()
    }

    fn sites(&self) -> Vec<Site<'v, 'a>> {
        let site = |(part, _): &'v (Part<'a>, _)| {
            if let Part::Node(node) = part { Some(Site::of(node)) } else { None }
        };
        self.children.iter().filter_map(site).collect()
    }

    /// Deletes the group, unless it is an empty text, which no view shows.
    fn removal(&self) -> Op {
        let len = self.children.len() as u64;
        if self.nodes.is_empty() { Op::Retain(len, Vec::new()) } else { Op::Delete(len) }
    }
}
