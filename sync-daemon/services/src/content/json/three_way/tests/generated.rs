//! No write with a base gets a wrong page. The generator knows for which line, cell or word each edit was meant.

use std::collections::{BTreeMap, BTreeSet};

use crdt::sync::Kind;
use fastrand::Rng;
use serde_json::{Value as Json, json};
use unicode_segmentation::UnicodeSegmentation;

use super::{ALL, NODES, page, race, table, text};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Genre {
    Prose,
    Code,
    Steps,
    Table,
    Chinese,
}

const WORDS: &str = "we they team plan report budget review send check open close soon later today the a our new old \
                     first last room client price order draft final meeting notes goal risk date list item time work";
const NAMES: &str = "Ada Ben Eva Ian Kim Lea Max Tom Uma Zoe";
const CHINESE: &str =
    "我们 明天 今天 北京 南京 北海 开会 预算 三十五万 四十五万 三十八万 完成 报告 客户 计划 项目";

fn word(rng: &mut Rng, words: &str) -> String {
    rng.choice(Vec::from_iter(words.split_whitespace())).unwrap().to_owned()
}

/// The words or cells of a line. Each has a slot, which an edit names. The last slot is for what is appended.
#[derive(Clone, Debug)]
struct Line {
    id: usize,
    slots: Vec<String>,
}

impl Genre {
    fn slot(self, rng: &mut Rng, slot: usize) -> String {
        match (self, slot) {
            (Genre::Table, 0) => word(rng, NAMES),
            (Genre::Table, 1) => word(rng, "Sales Support Legal"),
            (Genre::Table, 2) => word(rng, "open done late"),
            (Genre::Table, _) => word(rng, "4 8 16 37"),
            (Genre::Code, 1) => word(rng, "= += < <= =="),
            (Genre::Chinese, _) => word(rng, CHINESE),
            _ => word(rng, WORDS),
        }
    }

    fn line(self, rng: &mut Rng, id: usize) -> Line {
        // Code has many equal lines, and no edit is meant for one of those.
        if self == Genre::Code && rng.usize(..4) == 0 {
            return Line { id, slots: vec![word(rng, "} } _").replace('_', "")] };
        }
        let len = if matches!(self, Genre::Table | Genre::Code) { 4 } else { rng.usize(3..8) };
        Line { id, slots: (0..len).map(|slot| self.slot(rng, slot)).chain([String::new()]).collect() }
    }

    /// What is typed at the end of a line: the rest of it, or a further sentence.
    fn ending(self, rng: &mut Rng) -> String {
        let [first, second] = [0, 2].map(|slot| self.slot(rng, slot));
        match self {
            Genre::Table => first,
            Genre::Code => format!(" // {first}"),
            Genre::Chinese => format!("{first}{second}。"),
            Genre::Prose => format!(" Then {first} {second}."),
            Genre::Steps => format!(" {first}"),
        }
    }

    fn render(self, line: &Line) -> String {
        let Some((ending, words)) = line.slots.split_last().filter(|(_, words)| !words.is_empty()) else {
            return line.slots.concat();
        };
        match self {
            Genre::Table => line.slots.join("|"),
            Genre::Code => format!("  {} {} {}({});{ending}", words[0], words[1], words[2], words[3]),
            Genre::Chinese => format!("{}，{}。{ending}", words[..2].concat(), words[2..].concat()),
            Genre::Prose => format!("So {}.{ending}", words.join(" ")),
            Genre::Steps => format!("{}{ending}", words.join(" ")),
        }
    }

    fn document(self, kind: Kind, lines: &[String]) -> Json {
        let marker = json!({"type": "paragraph", "parents": [], "attrs": {}, "isEmbed": false});
        match (self, kind) {
            (Genre::Table, _) => table(&lines.join("\n")),
            (Genre::Code | Genre::Steps, _) => text(&lines.join("\n")),
            (_, Kind::AUTOMERGE) => {
                json!({"page": Vec::from_iter(lines.iter().flat_map(|it| [marker.clone(), json!(it)]))})
            }
            _ => page(&lines.join("\n")),
        }
    }
}

/// The lines of the only text in a rich view.
pub(super) fn lines_of(document: &Json) -> Vec<String> {
    fn shown(value: &Json) -> String {
        let inner =
            |joint| Vec::from_iter(value["content"].as_array().into_iter().flatten().map(shown)).join(joint);
        match (value, value["type"].as_str()) {
            (Json::String(text), _) => text.clone(),
            (Json::Array(runs), _) => runs.iter().map(shown).collect(),
            _ if value.get("parents").is_some() => "\n".into(),
            (_, None) => shown(&value["insert"]),
            (_, Some("text")) => shown(&value["text"]),
            (_, Some("paragraph")) => inner(""),
            (_, Some("tableRow")) => inner("|"),
            _ => inner("\n"),
        }
    }
    let value = document.as_object().unwrap().values().next().unwrap();
    let has_markers = value[0].get("parents").is_some();
    shown(value).split('\n').skip(usize::from(has_markers)).map(str::to_owned).collect()
}

/// What one side has done.
#[derive(Default, Debug)]
struct Side {
    lines: Vec<Line>,
    /// The new contents by line and slot.
    edits: BTreeMap<(usize, usize), String>,
    deleted: BTreeSet<usize>,
}

impl Side {
    fn draw(rng: &mut Rng, genre: Genre, base: &[Line], first_id: usize) -> Side {
        let mut side = Side { lines: base.to_vec(), ..Side::default() };
        for id in first_id..first_id + rng.usize(1..4) {
            // The first line is a title or a header.
            let index = rng.usize(1..side.lines.len());
            let line = &mut side.lines[index];
            let is_editable = line.id < base.len() && line.slots.len() > 1;
            match rng.usize(..6) {
                0 if is_editable => _ = side.deleted.insert(side.lines.remove(index).id),
                1..=3 if is_editable => {
                    let slot = if rng.usize(..3) == 0 {
                        line.slots.len() - 1
                    } else {
                        rng.usize(..line.slots.len() - 1)
                    };
                    let is_ending = slot + 1 == line.slots.len();
                    line.slots[slot] = if is_ending { genre.ending(rng) } else { genre.slot(rng, slot) };
                    side.edits.insert((line.id, slot), line.slots[slot].clone());
                }
                _ => side.lines.insert(index + rng.usize(..2), genre.line(rng, id)),
            }
        }
        // A new line that resembles the deleted one in its place is an edit of that, for all that anyone can tell.
        if side.deleted.iter().any(|id| side.in_place_of(*id).any(|new| resembles(genre, &base[*id], new))) {
            return Side::draw(rng, genre, base, first_id);
        }
        side.edits.retain(|(id, slot), new| base[*id].slots[*slot] != *new && !side.deleted.contains(id));
        side
    }

    /// The new lines between the neighbours of a deleted one.
    fn in_place_of(&self, id: usize) -> impl Iterator<Item = &Line> {
        let start = self.lines.iter().rposition(|line| line.id < id).map_or(0, |index| index + 1);
        self.lines[start..].iter().take_while(|line| line.id >= ADDED)
    }

    fn touched(&self) -> BTreeSet<usize> {
        self.edits.keys().map(|(id, _)| *id).chain(self.deleted.iter().copied()).collect()
    }
}

/// Whether a line has at least half of the words of an old one.
fn resembles(genre: Genre, old: &Line, new: &Line) -> bool {
    let texts = [old, new].map(|line| genre.render(line));
    let [old, new] = texts.each_ref().map(|text| BTreeSet::from_iter(text.unicode_words()));
    2 * old.intersection(&new).count() >= old.len()
}

/// The pages that are right, as the lines of both sides in their order; none if the write has to be refused.
fn oracle(
    genre: Genre,
    sides: [&Side; 2],
    is_reversed: &dyn Fn(usize) -> bool,
) -> Option<[Vec<(usize, String)>; 2]> {
    let mut edits = sides[0].edits.clone();
    for (place @ (id, slot), new) in &sides[1].edits {
        let Some(old) = edits.insert(*place, new.clone()).filter(|old| old != new) else { continue };
        let is_ending = sides[1].lines.iter().any(|line| line.id == *id && line.slots.len() == slot + 1);
        if !is_ending || !matches!(genre, Genre::Prose | Genre::Chinese) {
            return None;
        }
        edits.insert(*place, if is_reversed(*id) { format!("{new}{old}") } else { format!("{old}{new}") });
    }
    let is_deleted = |id: &usize| sides.iter().any(|side| side.deleted.contains(id));
    if edits.keys().any(|(id, _)| is_deleted(id)) {
        return None;
    }
    let merged = |line: &Line| {
        let slot = |(slot, old)| edits.get(&(line.id, slot)).unwrap_or(old).clone();
        (
            line.id,
            genre.render(&Line { id: line.id, slots: line.slots.iter().enumerate().map(slot).collect() }),
        )
    };
    Some(sides.map(|side| side.lines.iter().filter(|line| !is_deleted(&line.id)).map(merged).collect()))
}

/// Whether a page has each line once, in the order of each side. An equal line that both have added may count once.
fn is_right(page: &[String], sides: &[Vec<(usize, String)>; 2]) -> bool {
    let has_in_order = |side: &Vec<(usize, String)>| {
        let mut rest = page.iter();
        side.iter().all(|(_, line)| rest.any(|shown| shown == line))
    };
    let mut unused = Vec::from_iter(BTreeMap::from_iter(sides.concat()).into_values());
    let is_written =
        |line: &String| unused.iter().position(|it| it == line).map(|at| unused.swap_remove(at)).is_some();
    let is_repeated =
        |line: &String| sides.iter().all(|side| side.iter().any(|(id, it)| *id >= ADDED && it == line));
    sides.iter().all(has_in_order) && page.iter().all(is_written) && unused.iter().all(is_repeated)
}

/// The ids of new lines start here.
const ADDED: usize = 100;

/// `TRIPLES` and `FIRST_SEED` choose other ones.
#[test]
fn no_page_is_wrong_and_few_edits_of_different_lines_conflict() {
    let number = |name: &str, default: u64| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let first = number("FIRST_SEED", 0);
    let (mut wrong, mut refused, mut apart) = (Vec::new(), Vec::new(), 0);
    for seed in first..first + number("TRIPLES", 500) {
        let rng = &mut Rng::with_seed(seed);
        let genre =
            rng.choice([Genre::Prose, Genre::Code, Genre::Steps, Genre::Table, Genre::Chinese]).unwrap();
        let kind = *rng.choice(if genre == Genre::Table { NODES } else { ALL }).unwrap();
        let base = Vec::from_iter((0..rng.usize(6..25)).map(|id| genre.line(rng, id)));
        let [person, backend] = [1, 2].map(|side| Side::draw(rng, genre, &base, side * ADDED));

        // The person leaves the numbers alone, and gives new lines the number 0.
        let (is_numbered, renumbers) = (matches!(genre, Genre::Steps | Genre::Table), rng.bool());
        let joint = if genre == Genre::Table { "|" } else { ". " };
        let rendered = |lines: &[Line], renumbers: bool| {
            let number = |index: usize, line: &Line| {
                if renumbers { index + 1 } else { (line.id + 1) * usize::from(line.id < ADDED) }
            };
            let prefix = |index, line| {
                if is_numbered { format!("{}{joint}", number(index, line)) } else { String::new() }
            };
            Vec::from_iter(
                lines.iter().enumerate().map(|(index, line)| prefix(index, line) + &genre.render(line)),
            )
        };
        let versions =
            [rendered(&base, false), rendered(&person.lines, false), rendered(&backend.lines, renumbers)];
        let merged =
            race(kind, rng.u128(..), versions.each_ref().map(|lines| genre.document(kind, lines)).each_ref());

        let story = || format!("seed {seed}, {kind:?}: {versions:?}");
        let is_apart = person.touched().is_disjoint(&backend.touched()) && !(is_numbered && renumbers);
        apart += usize::from(is_apart);
        let Some(merged) = merged else {
            refused.extend(is_apart.then(story));
            continue;
        };
        let without_number = |line: String| {
            line.split_once(joint).filter(|_| is_numbered).map_or(line.clone(), |it| it.1.to_owned())
        };
        let page = Vec::from_iter(lines_of(&merged).into_iter().map(without_number));
        // Two sentences at the end of a line may come in either order.
        let is_reversed = |id: usize| {
            let endings =
                [&backend, &person].map(|side| side.edits.range((id, 0)..(id + 1, 0)).next_back().unwrap().1);
            page.iter().any(|line| line.ends_with(&format!("{}{}", endings[0], endings[1])))
        };
        if !oracle(genre, [&person, &backend], &is_reversed).is_some_and(|sides| is_right(&page, &sides)) {
            wrong.push(format!("{} gives {page:?}", story()));
        }
    }
    println!(
        "{} pages are wrong, and {} of {apart} writes to different lines are refused",
        wrong.len(),
        refused.len()
    );
    // A short run leaves room for chance.
    let has_few_conflicts = refused.len() <= (apart / 100).max(8);
    assert!(wrong.is_empty() && has_few_conflicts, "{}", [wrong, refused].concat().join("\n"));
}
