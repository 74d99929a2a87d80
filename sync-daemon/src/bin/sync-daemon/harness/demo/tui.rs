//! The demo's live terminal view: a drawing of the cluster and a progress bar for each daemon.

use std::io::Write;

use crate::output;

/// The contents of one frame.
pub(crate) struct View<'a> {
    /// The position of each node in the unit square.
    pub(crate) positions: &'a [(f64, f64)],
    pub(crate) names: Vec<String>,
    pub(crate) alive: Vec<bool>,
    /// The ends of each link, and whether it is up.
    pub(crate) links: Vec<(usize, usize, bool)>,
    /// The number of events that each node has received.
    pub(crate) received: Vec<u64>,
    /// The number of events written so far.
    pub(crate) total: u64,
    pub(crate) phase: String,
    /// The daemons that still differ, during a wait that takes long.
    pub(crate) lag: Option<String>,
    /// Edits per second.
    pub(crate) rate: f64,
}

/// Redraws in place. If the output is not a terminal, prints a line when the phase or the lag changes.
pub(crate) struct Screen {
    live: bool,
    quiet: bool,
    /// The number of lines in the previous frame.
    height: usize,
    phase: String,
    lag: Option<String>,
}

impl Screen {
    pub(crate) fn new(plain: bool, quiet: bool) -> Screen {
        Screen {
            live: !plain && !quiet && output::stderr_supports_ansi(),
            quiet,
            height: 0,
            phase: String::new(),
            lag: None,
        }
    }

    pub(crate) fn draw(&mut self, view: &View<'_>) {
        if self.quiet {
            return;
        }
        let mut out = String::new();
        if self.live {
            let lines = render(view);
            if self.height > 0 {
                out.push_str(&format!("\x1b[{}A", self.height));
            }
            for line in &lines {
                out.push_str(&format!("{line}\x1b[K\n"));
            }
            self.height = lines.len();
        } else if self.phase != view.phase {
            out = format!("{:>9} events  {}\n", view.total, view.phase);
        } else if let Some(lag) = view.lag.as_ref().filter(|_| self.lag != view.lag) {
            // The live view shows the same in its rows.
            out = format!("{:>9} events  still waiting: {lag}\n", view.total);
        }
        self.phase.clone_from(&view.phase);
        self.lag.clone_from(&view.lag);
        // The demo continues even if the terminal is gone.
        let _ = std::io::stderr().write_all(out.as_bytes());
    }
}

fn render(view: &View<'_>) -> Vec<String> {
    let (width, height) = (56, if view.names.len() > 8 { 19 } else { 11 });
    let mut grid = vec![vec![' '; width + 8]; height];
    let cell_of = |node: usize| {
        let (x, y) = view.positions.get(node).copied().unwrap_or_default();
        ((x * (width - 6) as f64) as i64 + 3, (y * (height - 1) as f64) as i64)
    };
    for &(a, b, up) in &view.links {
        draw_line(&mut grid, cell_of(a), cell_of(b), if up { '·' } else { '×' }, if up { 1 } else { 3 });
    }
    let mut lines: Vec<String> = Vec::new();
    for (node, name) in view.names.iter().enumerate() {
        let (x, y) = cell_of(node);
        let mark = match view.alive.get(node) {
            Some(false) => '✗',
            _ if view.received.get(node) == Some(&view.total) => '●',
            _ => '○',
        };
        let label = std::iter::once(mark).chain(name.chars());
        for (i, c) in label.enumerate() {
            if let Some(cell) = grid.get_mut(y as usize).and_then(|row| row.get_mut(x as usize + i)) {
                *cell = c;
            }
        }
    }
    lines.push(format!("{}  ({:.0} edits/s)", view.phase, view.rate));
    lines.extend(grid.into_iter().map(|row| row.into_iter().collect::<String>().trim_end().to_owned()));
    for (node, name) in view.names.iter().enumerate() {
        let received = view.received.get(node).copied().unwrap_or(0);
        let progress = if view.total == 0 { 1.0 } else { (received as f64 / view.total as f64).min(1.0) };
        let bar = "█".repeat((progress * 24.0) as usize);
        let state = if view.alive.get(node) == Some(&false) { "killed" } else { "" };
        let behind = view.total.saturating_sub(received);
        lines.push(format!("{name:>4} {bar:<24} {received:>9} events, {behind:>7} behind {state}"));
    }
    lines
}

/// Draws a straight line, marking one cell in every `spacing`.
fn draw_line(grid: &mut [Vec<char>], from: (i64, i64), to: (i64, i64), mark: char, spacing: i64) {
    let steps = (to.0 - from.0).abs().max((to.1 - from.1).abs()).max(1);
    for i in (0..=steps).filter(|i| i % spacing == 0) {
        let x = from.0 + (to.0 - from.0) * i / steps;
        let y = from.1 + (to.1 - from.1) * i / steps;
        if let Some(cell) = grid.get_mut(y as usize).and_then(|row| row.get_mut(x as usize)) {
            *cell = mark;
        }
    }
}
