//! [`Race`]: finds out whether a link that stands by would bring a backlog much sooner than the one that does.
//!
//! Nothing but bytes tells how wide a line is. So a link that has waited for long requests the backlog too, once and
//! for a moment. If it receives far more than its rival, it never stands by again. Otherwise it has cost a few seconds
//! of duplicates.

use crate::{LinkId, Millis};

/// A backlog that has arrived within this time, in ms, is not worth a race.
const START_AFTER: Millis = 20_000;
/// A race lasts this long, in ms, plus the round trips in which a line gets up to speed.
const LEAST_LENGTH: Millis = 1_000;
const ROUND_TRIPS: u64 = 5;
/// The winner needs this many times the bytes of its rival, and a margin that no single message makes up.
const WINNING_FACTOR: u64 = 4;
const WINNING_MARGIN: u64 = 16 << 10;

/// The bytes that have arrived on a link and on its rival.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Score {
    pub(crate) own: u64,
    pub(crate) rival: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Race(Stage);

#[derive(Clone, Copy, Debug, Default)]
enum Stage {
    #[default]
    Needless,
    Planned {
        at: Millis,
    },
    Running {
        until: Millis,
        rival: LinkId,
        at_start: Score,
    },
    Won,
    Lost,
}

impl Race {
    /// Records that the link stands by while another brings a backlog.
    pub(crate) fn plan(&mut self, now: Millis) {
        if let Stage::Needless = self.0 {
            self.0 = Stage::Planned { at: now.saturating_add(START_AFTER) };
        }
    }

    /// Returns whether the race has started now.
    pub(crate) fn start_if_due(
        &mut self,
        now: Millis,
        round_trip: Millis,
        rival: LinkId,
        score: Score,
    ) -> bool {
        let is_due = matches!(self.0, Stage::Planned { at } if at <= now);
        if is_due {
            let until = now.saturating_add(LEAST_LENGTH + ROUND_TRIPS * round_trip);
            self.0 = Stage::Running { until, rival, at_start: score };
        }
        is_due
    }

    /// The rival, while the race is running.
    pub(crate) fn rival(&self) -> Option<LinkId> {
        if let Stage::Running { rival, .. } = self.0 { Some(rival) } else { None }
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        if let Stage::Running { until, .. } = self.0 { Some(until) } else { None }
    }

    pub(crate) fn finish(&mut self, score: Score) {
        let Stage::Running { at_start, .. } = self.0 else { return };
        let own = score.own.saturating_sub(at_start.own);
        let rival = score.rival.saturating_sub(at_start.rival);
        self.0 = if own > WINNING_FACTOR * rival + WINNING_MARGIN { Stage::Won } else { Stage::Lost };
    }

    /// Whether the link leaves events to another that is bringing them.
    pub(crate) fn stands_by(&self) -> bool {
        !matches!(self.0, Stage::Running { .. } | Stage::Won)
    }
}
