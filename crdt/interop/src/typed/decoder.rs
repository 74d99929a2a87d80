//! [`Decoder`]: reads the entries of a log as one version of a type, whichever versions wrote them.

use crdt_core::codec::DecodeError;
use crdt_core::internal::Description;
use crdt_core::typed::State;
use crdt_core::{Dot, ReplicaId, Replicated, VersionVector};

use super::TypeError;
use super::log::{Entry, Form, OpaqueLog};
use super::payload::Header;
use super::schemas::Schemas;

/// An entry of a typed document that a type cannot decode, or only in part.
/// [`TypedDoc::skipped`](super::TypedDoc::skipped) has an example.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Skipped {
    /// The author of the entry.
    pub author: ReplicaId,
    /// Whether the value has the rest of the entry, and lacks only the fields, variants or values that are unknown.
    pub is_partial: bool,
    /// Why the entry, or the first such part, cannot be decoded.
    pub error: DecodeError,
}

impl Skipped {
    /// Whether the whole entry was skipped only because it has no frames and uses a variant that the reader lacks.
    pub(super) fn is_for_lack_of_variant(&self) -> bool {
        !self.is_partial && self.error.is_unknown_variant()
    }
}

pub(super) struct Decoder {
    schemas: Schemas,
    /// The entries up to here have been applied or skipped.
    version: VersionVector,
    skipped: Vec<Skipped>,
}

/// The parts of a payload that can be read without knowing its type.
struct Payload<'a> {
    header: Option<Header<'a>>,
    replicas: &'a [[u8; 16]],
    body: &'a [u8],
}

impl<'a> Payload<'a> {
    fn of<S: State>(entry: &'a Entry) -> Result<Self, DecodeError> {
        let (header, body) = Header::split(&entry.payload)?;
        let replicas = S::replicas_in(body, entry.form == Form::Snapshot, header.is_some())?;
        Ok(Payload { header, replicas, body })
    }
}

impl Decoder {
    /// Fails unless the type `wanted` can read a log with the `recorded` name.
    pub(super) fn new(
        wanted: String,
        description: Description,
        recorded: Option<&str>,
    ) -> Result<Self, TypeError> {
        let schemas = Schemas::new(wanted, description, recorded)?;
        Ok(Decoder { schemas, version: VersionVector::new(), skipped: Vec::new() })
    }

    /// Whether catching up gives what a new decoder would. One Rust type may stand for several names, and a
    /// snapshot may replace entries that were skipped.
    pub(super) fn can_continue(&self, wanted: &str, log: &OpaqueLog) -> bool {
        self.schemas.are_for(wanted, log.type_name())
            && (self.skipped.is_empty() || !log.has_snapshot_since(&self.version))
    }

    /// Applies the entries that `state` lacks. After an error, the decoder and the state must be discarded.
    pub(super) fn catch_up<S: State>(&mut self, state: &mut S, log: &OpaqueLog) -> Result<(), TypeError> {
        let (mut entries, layout) = (log.entries_since(&self.version), self.schemas.headerless().cloned());
        entries.iter().for_each(|(_, entry)| self.learn::<S>(entry));
        self.schemas.check()?;
        if self.schemas.headerless() != layout.as_ref() {
            // Marks have shown that the earlier entries were read with too many fields.
            (*state, entries) = (S::empty(), log.entries_since(&VersionVector::new()));
            self.skipped.clear();
        }
        for (dot, entry) in entries {
            let author = dot.replica;
            match self.apply(state, entry) {
                Ok(skipped) => {
                    self.skipped.extend(skipped.map(|error| Skipped { author, is_partial: true, error }))
                }
                Err(error) if !self.can_skip::<S>(entry, &error) => {
                    return Err(TypeError::Undecodable { author, error });
                }
                Err(error) => {
                    if error.is_unknown_variant() {
                        state.follow_edit(&entry.payload, entry.stamp);
                    }
                    self.skipped.push(Skipped { author, is_partial: false, error });
                }
            }
        }
        self.version = log.version().clone();
        Ok(())
    }

    fn learn<S: State>(&mut self, entry: &Entry) {
        if let Ok(payload) = Payload::of::<S>(entry) {
            self.schemas.learn(payload.header.as_ref(), payload.replicas);
        }
    }

    /// Applies an entry, and returns why a part of it was skipped. After an error, the state is unchanged.
    fn apply<S: State>(&self, state: &mut S, entry: &Entry) -> Result<Option<DecodeError>, DecodeError> {
        let Payload { header, replicas, body } = Payload::of::<S>(entry)?;
        let layout = self.schemas.layout_of(header.as_ref(), replicas);
        let layout = layout.map_err(|what| DecodeError::Invalid { at: 0, what })?;
        Ok(match entry.form {
            Form::Edit => {
                let edit = S::decode_edit(body, layout)?;
                state.apply_edit(edit.value);
                edit.skipped
            }
            Form::Snapshot => {
                let snapshot = S::decode_snapshot(body, layout)?;
                state.join_snapshot(snapshot.value);
                snapshot.skipped
            }
        })
    }

    /// Whether the value is right without an entry. A snapshot stands for all that it has replaced. An edit that does
    /// not fit the variants at its indices suggests that they have moved, so that other edits are misread too.
    fn can_skip<S: State>(&self, entry: &Entry, error: &DecodeError) -> bool {
        let suggests_other_variants = self.schemas.lacks_marks()
            && self.schemas.has_enums()
            && !error.is_unknown_variant()
            && Payload::of::<S>(entry).is_ok_and(|payload| payload.header.is_none());
        entry.form == Form::Edit && !suggests_other_variants
    }

    pub(super) fn schemas(&self) -> &Schemas {
        &self.schemas
    }

    pub(super) fn skipped(&self) -> &[Skipped] {
        &self.skipped
    }

    /// Fails if one of the skipped entries is needed.
    pub(super) fn require(&self, is_needed: impl Fn(&Skipped) -> bool) -> Result<(), TypeError> {
        match self.skipped.iter().find(|skipped| is_needed(skipped)) {
            Some(Skipped { author, error, .. }) => {
                Err(TypeError::Undecodable { author: *author, error: error.clone() })
            }
            None => Ok(()),
        }
    }

    /// Whether the reader is to describe the type of entries that nobody has described, even if its edit is empty.
    /// One that lacks a variant must not, because it may have lost that from the middle of the enum.
    pub(super) fn is_first_to_mark(&self) -> bool {
        self.schemas.lacks_marks() && !self.skipped.iter().any(Skipped::is_for_lack_of_variant)
    }

    /// The marks for the reader's next entry, as events.
    pub(super) fn marks(&self) -> impl Iterator<Item = Dot> + use<> {
        let marks = self.is_first_to_mark().then(|| self.schemas.marks());
        marks.into_iter().flatten().map(|mark| Dot::new(mark, 1))
    }

    /// Notes that the reader has appended an entry, whose effect its state has already.
    pub(super) fn pass_own_entry<S: State>(&mut self, log: &OpaqueLog) {
        log.entries_since(&self.version).iter().for_each(|(_, entry)| self.learn::<S>(entry));
        self.version = log.version().clone();
    }
}
