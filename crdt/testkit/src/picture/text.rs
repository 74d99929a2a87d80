//! Draws a run as text. Time runs downwards, and each replica has a column.

use super::{Changes, fit, sides};
use crate::law::letter;
use crate::trace::{Mark, Trace};

/// The most characters of a label.
const WIDEST: usize = 34;

/// One row, with a symbol and a label for each replica.
struct Row {
    cells: Vec<(char, String)>,
}

pub(crate) fn draw(trace: &Trace, with_internals: bool) -> String {
    let mut here = Vec::from_iter((0..trace.replicas).map(|at| !trace.joins_late(at)));
    let longest = trace.marks.iter().map(|(mark, snapshot)| {
        let internals = snapshot.iter().filter(|_| with_internals).flat_map(|snapshot| &snapshot.internals);
        let texts = snapshot.iter().map(|snapshot| &snapshot.view).chain(internals);
        texts.map(|text| text.chars().count() + 2).fold(longest(mark), usize::max)
    });
    let width = longest.max().unwrap_or(0).clamp(10, WIDEST) + 4;
    let law = trace.broken.as_ref().map_or(0, |broken| broken.law.name().len() + 4);
    let width = width.max(law);
    let names = String::from_iter((0..trace.replicas).map(|at| format!("{:width$}", trace.name(at))));
    let mut out = format!("  {}\n", names.trim_end());
    let mut changes = Changes::default();
    for (mark, snapshot) in &trace.marks {
        out += &draw_mark(mark, &mut here, width);
        let Some(snapshot) = snapshot else { continue };
        let [view, internals] = changes.of(snapshot, with_internals);
        if let Some(view) = view {
            out += &at_one(&here, snapshot.at, '│', format!("⇒ {}", fit(view, WIDEST - 2)), width);
        }
        // An internal state is wrapped instead of shortened, because the bug can be in any part of it.
        let internals = internals.unwrap_or_default().chars().map(|c| if c.is_control() { ' ' } else { c });
        for (index, part) in Vec::from_iter(internals).chunks(WIDEST - 2).enumerate() {
            let label = format!("{} {}", if index == 0 { '≡' } else { ' ' }, String::from_iter(part));
            out += &at_one(&here, snapshot.at, '│', label, width);
        }
    }
    if let Some(broken) = &trace.broken {
        let cells = (0..trace.replicas).map(|at| {
            let bad = broken.at.contains(&at);
            (if bad { '✗' } else { '│' }, if bad { broken.law.to_string() } else { String::new() })
        });
        out += &line(&Row { cells: cells.collect() }, width);
    }
    out.push('\n');
    for (mark, _) in &trace.marks {
        if let Mark::Edit { label, .. } = mark
            && label.chars().count() > WIDEST
        {
            out += &format!("  edit {label}\n");
        }
    }
    for end in &trace.ends {
        out += &format!("  {} {}\n", end.caption(), end.view);
    }
    if let Some(broken) = &trace.broken {
        let widest = broken.sides.iter().map(|(label, _)| label.chars().count()).max().unwrap_or(0);
        out += &format!("\n  {}:\n", broken.law.broken());
        for (label, value) in &broken.sides {
            let gap = widest - label.chars().count();
            out += &format!("    {label}{}  {value}\n", " ".repeat(gap));
        }
    }
    out
}

/// Returns a row without labels, with a line for each replica that has joined.
fn empty(here: &[bool]) -> Row {
    Row { cells: here.iter().map(|here| (if *here { '│' } else { ' ' }, String::new())).collect() }
}

/// Draws a row with a symbol and a label for one replica.
fn at_one(here: &[bool], at: u8, sign: char, label: String, width: usize) -> String {
    let mut row = empty(here);
    row.cells[usize::from(at)] = (sign, label);
    line(&row, width)
}

fn draw_mark(mark: &Mark, here: &mut [bool], width: usize) -> String {
    let at_one = |here: &[bool], at, sign, label| at_one(here, at, sign, label, width);
    match mark {
        Mark::Edit { at, label } => at_one(here, *at, '●', fit(label, WIDEST)),
        Mark::Sync { from, to, form } => {
            arrow(&empty(here), usize::from(*from), usize::from(*to), &form.to_string(), width)
        }
        Mark::Send { from, to, form, number } => {
            at_one(here, *from, '○', format!("sends #{number} ({form}) to {}", letter(*to)))
        }
        Mark::Arrive { from, to, number, again, .. } => {
            let copy = if *again { "copy of " } else { "" };
            at_one(here, *to, '◆', format!("gets {copy}#{number} from {}", letter(*from)))
        }
        Mark::Lost { from, to, number } => {
            at_one(here, *to, '✕', format!("#{number} from {} is lost", letter(*from)))
        }
        Mark::Cut { sides: cut } => {
            rule(&format!("partition: {}", sides(here.len() as u8, *cut)), here.len(), width)
        }
        Mark::Heal => rule("the partition heals", here.len(), width),
        Mark::Settle => rule("faults end, all sync", here.len(), width),
        Mark::Rule(label) => rule(label, here.len(), width),
        Mark::Note { at, sign, label } => at_one(here, *at, *sign, fit(label, WIDEST)),
        Mark::Read { .. } => String::new(),
        Mark::Join { at } => {
            here[usize::from(*at)] = true;
            at_one(here, *at, '┬', "joins".into())
        }
    }
}

fn longest(mark: &Mark) -> usize {
    match mark {
        Mark::Edit { label, .. } => label.chars().count(),
        Mark::Sync { .. } => 0,
        Mark::Send { .. } | Mark::Arrive { .. } => 25,
        Mark::Cut { .. } | Mark::Heal | Mark::Settle | Mark::Rule(_) | Mark::Read { .. } => 0,
        Mark::Note { label, .. } => label.chars().count().max(20),
        Mark::Lost { .. } | Mark::Join { .. } => 20,
    }
}

fn line(row: &Row, width: usize) -> String {
    let mut out = String::from("  ");
    for (sign, label) in &row.cells {
        let gap = width.saturating_sub(2 + label.chars().count());
        out += &format!("{sign} {label}{}", " ".repeat(gap));
    }
    out.truncate(out.trim_end().len());
    out.push('\n');
    out
}

/// Draws an arrow from one replica to another.
fn arrow(row: &Row, from: usize, to: usize, label: &str, width: usize) -> String {
    let (low, high) = (from.min(to), from.max(to));
    let mut out = String::from("  ");
    for (i, (sign, _)) in row.cells.iter().enumerate() {
        let sign = match (i == from, i == to, i > low && i < high) {
            (true, _, _) => {
                if from < to {
                    '├'
                } else {
                    '┤'
                }
            }
            (_, true, _) => {
                if from < to {
                    '▶'
                } else {
                    '◀'
                }
            }
            (_, _, true) => '┼',
            _ => *sign,
        };
        let filled = i >= low && i < high;
        let room = width - 1;
        let text = if i == low { label } else { "" };
        let (before, after) = ((room - text.len()) / 2, room - text.len() - (room - text.len()) / 2);
        let dash = if filled { "─" } else { " " };
        out.push(sign);
        out += &if filled {
            format!("{}{text}{}", dash.repeat(before), dash.repeat(after))
        } else {
            " ".repeat(room)
        };
    }
    out.truncate(out.trim_end().len());
    out.push('\n');
    out
}

fn rule(label: &str, replicas: usize, width: usize) -> String {
    let most = replicas * width;
    format!("  ┄┄ {label} {}\n", "┄".repeat(most.saturating_sub(label.chars().count() + 4).min(40)))
}
