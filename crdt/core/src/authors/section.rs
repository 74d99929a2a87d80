//! The section of a delta that attributes its events. It precedes the body of any kind of document, and is left
//! out if no event has an attribution.
//!
//! ```text
//! body    = 129  section as bytes  the body of the document's kind
//! section = count string*  { count run* }*     the subjects, then the runs within each span of the delta
//! run     = gap u64  length u64  subject × 3 + basis u64
//! ```

use std::borrow::Cow;
use std::sync::Arc;

use super::{Attribution, Authors, Basis};
use crate::codec::{DecodeError, Reader, Writer};
use crate::delta::Delta;
use crate::id::Span;
use crate::util::sorted::SortedMap;

/// The first byte of a body with this section. No body of any kind starts with it.
const AUTHORS: u8 = 129;
const BASES: [Basis; 3] = [Basis::Owner, Basis::Sender, Basis::Caller];

/// Attributed events, in the order of a delta's spans.
pub type Attributed = Vec<(Span, Attribution)>;

/// Whether a delta has the section.
#[inline]
pub fn is_present(delta: &Delta) -> bool {
    delta.body.first() == Some(&AUTHORS)
}

/// Separates a body that has the section into the section and the rest.
fn split(body: &[u8]) -> Result<(&[u8], &[u8]), DecodeError> {
    let mut r = Reader::new(body, &[]);
    r.u8()?;
    let section = r.bytes()?;
    let rest = r.raw(r.remaining())?;
    if rest.first() == Some(&AUTHORS) {
        Err(r.invalid("a delta has two author sections"))
    } else {
        Ok((section, rest))
    }
}

/// The delta without the section. One whose section is malformed is returned as it is.
#[inline]
pub fn strip(delta: &Delta) -> Cow<'_, Delta> {
    match is_present(delta).then(|| split(&delta.body)) {
        Some(Ok((_, rest))) => Cow::Owned(Delta {
            spans: delta.spans.clone(),
            others: delta.others.clone(),
            body: rest.to_vec(),
        }),
        _ => Cow::Borrowed(delta),
    }
}

impl Authors {
    /// Removes the attributions from a delta whose sender is not trusted with them.
    ///
    /// # Errors
    /// Fails if the attributions are malformed.
    ///
    /// ```
    /// use crdt::doc::AnyDoc;
    /// use crdt::sync::{Attribution, Authors, Basis, Document, Kind};
    /// use crdt::{ReplicaId, Replicated, VersionVector};
    /// let mut doc = AnyDoc::create(Kind::DOC, ReplicaId::from_u128(1)).unwrap();
    /// doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1));
    /// let plain = doc.delta_since(&VersionVector::new());
    /// doc.authors_mut().unwrap().attribute(plain.spans[0], &Attribution::new("ada".into(), Basis::Owner));
    /// assert_eq!(Authors::remove_from(doc.delta_since(&VersionVector::new()))?, plain);
    /// # Ok::<(), crdt::codec::DecodeError>(())
    /// ```
    pub fn remove_from(delta: Delta) -> Result<Delta, DecodeError> {
        into_plain(delta)
    }

    /// The attributions in a delta.
    #[doc(hidden)]
    pub fn listed_in(delta: &Delta) -> Result<Attributed, DecodeError> {
        decode(delta)
    }
}

/// Like [`strip`], but in place.
pub fn into_plain(mut delta: Delta) -> Result<Delta, DecodeError> {
    if is_present(&delta) {
        let start = delta.body.len() - split(&delta.body)?.1.len();
        delta.body.drain(..start);
    }
    Ok(delta)
}

/// Adds the attributions that a document has for the events of a delta.
pub fn attach(delta: Delta, authors: &Authors) -> Delta {
    if authors.is_empty() {
        return delta;
    }
    let runs: Vec<_> = delta.spans.iter().flat_map(|span| authors.within(*span)).collect();
    encode(delta, &runs)
}

/// Adds attributions to a delta, as far as they concern its events.
pub fn attach_listed(delta: Delta, attributed: &[(Span, Attribution)]) -> Delta {
    let clip = |run: &Span| {
        let at = delta.spans.binary_search_by_key(&run.replica, |span| span.replica).ok()?;
        let span = delta.spans.get(at)?;
        Some(Span { after: run.after.max(span.after), to: run.to.min(span.to), ..*run })
            .filter(|part| part.after < part.to)
    };
    let runs: Vec<_> = attributed.iter().filter_map(|(run, of)| Some((clip(run)?, of))).collect();
    encode(delta, &runs)
}

/// `runs` are sorted, and lie within the spans of the delta.
fn encode(mut delta: Delta, mut runs: &[(Span, &Attribution)]) -> Delta {
    if runs.is_empty() {
        return delta;
    }
    let mut subjects: SortedMap<&str, u64> = runs.iter().map(|(_, of)| (&*of.subject, 0)).collect();
    let mut w = Writer::new();
    w.u64(subjects.len() as u64);
    for (index, (subject, number)) in (0..).zip(&mut subjects) {
        w.str(subject);
        *number = index;
    }
    for span in &delta.spans {
        let own;
        (own, runs) = runs.split_at(runs.partition_point(|(run, _)| run.replica <= span.replica));
        w.u64(own.len() as u64);
        let mut end = span.after;
        for (run, of) in own {
            let basis = BASES.iter().position(|basis| *basis == of.basis).unwrap_or_default();
            w.u64(run.after.saturating_sub(end));
            w.u64(run.len());
            w.u64(subjects.get(&*of.subject).copied().unwrap_or_default() * 3 + basis as u64);
            end = run.to;
        }
    }
    let section = w.into_body();
    let mut w = Writer::with_capacity(section.len() + delta.body.len() + 6);
    w.u8(AUTHORS);
    w.bytes(&section);
    w.raw(&delta.body);
    delta.body = w.into_body();
    delta
}

/// The attributions in a delta.
pub fn decode(delta: &Delta) -> Result<Attributed, DecodeError> {
    if !is_present(delta) {
        return Ok(Vec::new());
    }
    let mut r = Reader::new(split(&delta.body)?.0, &[]);
    let subjects = (0..r.count(1)?).map(|_| r.str().map(Arc::<str>::from)).collect::<Result<Vec<_>, _>>()?;
    let mut attributed = Vec::new();
    for span in &delta.spans {
        let mut end = span.after;
        for _ in 0..r.count(3)? {
            let (gap, len, code) = (r.u64()?, r.u64()?, r.u64()?);
            let after = end.saturating_add(gap);
            end = after.saturating_add(len);
            let subject = usize::try_from(code / 3).ok().and_then(|index| subjects.get(index));
            let of = subject.zip(BASES.get((code % 3) as usize)).filter(|_| len > 0 && end <= span.to);
            let (subject, basis) = of.ok_or_else(|| r.invalid("an attribution does not fit its delta"))?;
            attributed
                .push((Span { after, to: end, ..*span }, Attribution::new(Arc::clone(subject), *basis)));
        }
    }
    r.end()?;
    Ok(attributed)
}
