//! Edits the elements of arrays, and the content of XML elements. Yjs has no move, so a moved child is copied.

use std::ops::Range;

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

/// How many texts are looked at for joining one, and how many words of each. This bounds the searches in a long paragraph.
const MAX_JOINED: usize = 64;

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
        let matches = self.match_content(site, &old, &new, wanted);

        let mut is_free = vec![true; old.len()];
        matches.iter().filter_map(|matched| align::source(*matched)).for_each(|from| is_free[from] = false);

        let (mut ops, mut next) = (Vec::new(), 0);
        for (range, matched) in new.into_iter().zip(matches) {
            let source = align::source(matched).map(|from| &old[from]);
            if let (Tie::Itself, ElementMatch::Kept(from)) = (site.tie, matched)
                && let kept = joined(&old, &is_free, next, from, &wanted[range.clone()])
                && self.update_groups(&old, &kept, wanted, range.clone())?
            {
                for from in kept {
                    ops.extend(old[next..from].iter().map(Group::removal));
                    ops.push(Op::Retain(old[from].children.len() as u64, Vec::new()));
                    next = from + 1;
                }
            } else {
                ops.extend(
                    self.create_group(source, wanted, range)?.map(|number| Op::Embed(number, Vec::new())),
                );
            }
        }
        match &old[next..] {
            _ if site.tie != Tie::Itself => {}
            // What someone is typing into an emptied paragraph would be deleted with its `Y.XmlText`.
            [only] if only.is_text && wanted.is_empty() => self.text(&only.sites(), &[], Style::Nodes)?,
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

    /// Edits a group in place, or several texts that become one, and returns whether that was possible.
    fn update_groups(
        &mut self,
        all: &[Group<'v, 'a>],
        kept: &[usize],
        wanted: &[Value],
        range: Range<usize>,
    ) -> Result<bool, Refusal> {
        let (index, nodes) = (range.start, &wanted[range.clone()]);
        let &[only] = kept else {
            let sites = Vec::from_iter(kept.iter().flat_map(|from| all[*from].sites()));
            return self.text(&sites, &runs(wanted, range)?, Style::Nodes).map(|()| true);
        };
        let old = &all[only];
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

/// The indexes of the old groups that some new nodes continue: `from`, and for a text also the unmatched texts around it
/// whose words it has. When the image between two texts is removed, both stay, and so does what someone is typing there.
fn joined(old: &[Group<'_, '_>], is_free: &[bool], start: usize, from: usize, nodes: &[Value]) -> Vec<usize> {
    if !old[from].is_text || !nodes.iter().all(input::is_text_node) {
        return vec![from];
    }
    let characters =
        |nodes: &[Value]| String::from_iter(nodes.iter().filter_map(|node| field(node, "text")?.as_str()));
    let before = (start..from).rev().take_while(|at| is_free[*at]);
    let after = (from + 1..old.len()).take_while(|at| is_free[*at]);
    let mut kept = Vec::from_iter(before.chain(after).filter(|at| old[*at].is_text).take(MAX_JOINED));
    if !kept.is_empty() {
        let text = characters(nodes);
        kept.retain(|at| {
            characters(&old[*at].nodes).split_whitespace().take(MAX_JOINED).any(|word| text.contains(word))
        });
    }
    kept.push(from);
    kept.sort_unstable();
    kept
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
