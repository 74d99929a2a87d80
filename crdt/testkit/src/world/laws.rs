//! [`Laws`] compares replicas with each other and with their copies, and counts the comparisons.

use std::cell::OnceCell;

use crate::erased::{Packet, State, View};
use crate::faces::Faces;
use crate::law::{Broken, Checked, Law, letter};
use crate::model::Known;
use crate::report::Counts;

const BY_STATE: &str = "by the whole state";

/// A state, with the view and the bytes by which it is compared. Each is computed at most once.
pub(super) struct Observed<'a> {
    state: &'a State,
    /// Its encoding, if that is canonical.
    bytes: Option<Vec<u8>>,
    view: OnceCell<View>,
}

impl<'a> Observed<'a> {
    pub(super) fn new(faces: &Faces, state: &'a State) -> Self {
        Observed { state, bytes: faces.canonical(state), view: OnceCell::new() }
    }

    fn view(&self) -> &View {
        self.view.get_or_init(|| self.state.view())
    }

    pub(super) fn into_reading(self) -> Reading {
        Reading { view: self.view().clone(), bytes: self.bytes }
    }
}

/// The view and the canonical encoding of a replica.
pub(super) struct Reading {
    pub(super) view: View,
    pub(super) bytes: Option<Vec<u8>>,
}

/// A replica has received all that another one has.
pub(super) struct Exchange<'a> {
    pub(super) from: u8,
    pub(super) to: u8,
    pub(super) sender: &'a State,
    /// A copy of the receiver as it was.
    pub(super) before: &'a State,
    pub(super) after: &'a Observed<'a>,
}

/// The first replica that had a set of edits.
struct Seen {
    known: Known,
    reading: Reading,
    at: u8,
}

pub(super) struct Laws<'a> {
    faces: &'a Faces,
    seen: Vec<Seen>,
    counts: Counts,
    /// Views that must be equal, if they are compared only at the end.
    postponed: Option<Vec<(Law, View, View)>>,
}

impl<'a> Laws<'a> {
    pub(super) fn new(faces: &'a Faces, postpones: bool) -> Self {
        Laws { faces, seen: Vec::new(), counts: Counts::default(), postponed: postpones.then(Vec::new) }
    }

    fn differ(&mut self, law: Law, a: &View, b: &View) -> bool {
        self.count(law);
        let Some(postponed) = &mut self.postponed else { return a != b };
        postponed.push((law, a.clone(), b.clone()));
        false
    }

    pub(super) fn check_postponed(&mut self) -> Checked {
        for (law, a, b) in self.postponed.take().unwrap_or_default() {
            if a != b {
                return Err(Broken::new(
                    law,
                    &[],
                    &[("one view", format!("{a:?}")), ("the other", format!("{b:?}"))],
                ));
            }
        }
        Ok(())
    }

    pub(super) fn count(&mut self, law: Law) {
        self.counts.laws[law as usize] += 1;
    }

    pub(super) fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Checks the laws of merge on the two replicas of an exchange, and on a third.
    pub(super) fn merged(
        &mut self,
        exchange: &Exchange<'_>,
        old_view: &View,
        third: Option<(u8, &State)>,
    ) -> Checked {
        let Exchange { from, to, before: x, sender: y, after: xy } = *exchange;
        let at = [to, from];
        let yx = y.with(&x.sender());
        self.equal(Law::Commutative, &at, ("① ⊔ ②", xy), ("② ⊔ ①", &Observed::new(self.faces, &yx)))?;

        // This calls `merge` itself, because `sender` may skip a receiver that has everything.
        let merge_x = |receiver: &mut State| receiver.merge(x);
        let xx = x.with(&merge_x);
        self.alike(Law::Idempotent, &at, [("① ⊔ ①", &xx.view()), ("①", old_view)])?;
        let xyy = xy.state.with(&y.sender());
        self.alike(Law::Idempotent, &at, [("① ⊔ ②", xy.view()), ("(① ⊔ ②) ⊔ ②", &xyy.view())])?;
        let xyx = xy.state.with(&merge_x);
        self.alike(Law::Inflation, &at, [("① ⊔ ②", xy.view()), ("(① ⊔ ②) ⊔ ①", &xyx.view())])?;

        let Some((third, z)) = third else { return Ok(()) };
        let merge_z = z.sender();
        let xy_z = xy.state.with(&merge_z);
        let yz = y.with(&merge_z);
        let x_yz = x.with(&yz.sender());
        let left = Observed::new(self.faces, &xy_z);
        let right = Observed::new(self.faces, &x_yz);
        self.equal(Law::Associative, &[to, from, third], ("(① ⊔ ②) ⊔ ③", &left), ("① ⊔ (② ⊔ ③)", &right))
    }

    /// Checks that a delta has had the effect of the whole state.
    pub(super) fn took_delta(&mut self, exchange: &Exchange<'_>) -> Checked {
        self.is_like_state(Law::DeltaIsState, exchange, ("by the delta", exchange.after))
    }

    /// Checks that operations have had the effect of the whole state, in reverse order too if the type allows that.
    pub(super) fn took_ops(&mut self, exchange: &Exchange<'_>, ops: &[Packet]) -> Checked {
        self.is_like_state(Law::OpIsState, exchange, ("by operations", exchange.after))?;
        if ops.len() < 2 || !self.faces.has_early_ops() {
            return Ok(());
        }
        let mut backwards = exchange.before.clone();
        for op in ops.iter().rev() {
            op.apply_to(&mut backwards);
        }
        let backwards = ("by operations in reverse order", &Observed::new(self.faces, &backwards));
        self.equal(Law::OpIsState, &[exchange.from, exchange.to], (BY_STATE, exchange.after), backwards)
    }

    fn is_like_state(&mut self, law: Law, exchange: &Exchange<'_>, other: (&str, &Observed<'_>)) -> Checked {
        let merged = exchange.before.with(&exchange.sender.sender());
        let merged = Observed::new(self.faces, &merged);
        self.equal(law, &[exchange.from, exchange.to], (BY_STATE, &merged), other)
    }

    /// Compares a replica with the first that had the same edits. Returns whether it is the first itself.
    pub(super) fn converges(&mut self, at: u8, known: Known, reading: Reading) -> Checked<bool> {
        let Some(index) = self.seen.iter().position(|seen| seen.known == known) else {
            self.seen.push(Seen { known, reading, at });
            return Ok(true);
        };
        let first_view = self.seen[index].reading.view.clone();
        let differs = self.differ(Law::Convergence, &first_view, &reading.view);
        if reading.bytes.is_some() {
            self.count(Law::EqualBytes);
        }
        let seen = &self.seen[index];
        let who = |at| format!("{} shows", letter(at));
        if differs {
            let earlier = if seen.at == at { format!("{} earlier", who(at)) } else { who(seen.at) };
            let sides =
                [(earlier, format!("{:?}", seen.reading.view)), (who(at), format!("{:?}", reading.view))];
            return Err(Broken::new(Law::Convergence, &[seen.at, at], &sides));
        }
        if let (Some(a), Some(b)) = (&seen.reading.bytes, &reading.bytes)
            && a != b
        {
            let sides = [(who(seen.at), hex(a)), (who(at), hex(b))];
            return Err(Broken::new(Law::EqualBytes, &[seen.at, at], &sides));
        }
        Ok(false)
    }

    /// Checks that two views are equal. In the labels, ①, ② and ③ stand for the replicas in `at`.
    pub(super) fn alike(&mut self, law: Law, at: &[u8], [a, b]: [(&str, &View); 2]) -> Checked {
        if !self.differ(law, a.1, b.1) {
            return Ok(());
        }
        let sides = [a, b].map(|(label, view)| (lettered(label, at), format!("{view:?}")));
        Err(Broken::new(law, at, &sides))
    }

    /// Checks that two states have equal views, and equal bytes if the encoding is canonical.
    fn equal(&mut self, law: Law, at: &[u8], a: (&str, &Observed<'_>), b: (&str, &Observed<'_>)) -> Checked {
        let (Some(x), Some(y)) = (&a.1.bytes, &b.1.bytes) else {
            return self.alike(law, at, [(a.0, a.1.view()), (b.0, b.1.view())]);
        };
        self.count(Law::EqualBytes);
        if x == y {
            // Equal bytes imply equal views, which can be slow to compute.
            self.count(law);
            return Ok(());
        }
        self.alike(law, at, [(a.0, a.1.view()), (b.0, b.1.view())])?;
        Err(Broken::new(Law::EqualBytes, at, &[(lettered(a.0, at), hex(x)), (lettered(b.0, at), hex(y))]))
    }
}

/// Replaces ①, ② and ③ in a label with the letters of these replicas.
fn lettered(label: &str, at: &[u8]) -> String {
    let replica = |c: char| ['①', '②', '③'].iter().position(|n| *n == c).and_then(|n| at.get(n));
    label.chars().map(|c| replica(c).map_or(c, |at| letter(*at))).collect()
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" ")
}
