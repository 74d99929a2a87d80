//! [`Damage`]: remembers that a part of a loaded document was malformed.
//!
//! Parts are decoded at first use, and reading cannot fail, so a malformed one reads as empty. The document then
//! reports that from every call that can fail, sends none of the loaded events, and saves the bytes of the part.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::internal::sorted::SortedSet;
use crdt_core::{ApplyError, VersionVector, codec};

/// What has been found wrong with one file or snapshot. Its parts and the copies of its document share this.
#[derive(Clone, Debug)]
pub(crate) struct Damage(Arc<Findings>);

#[derive(Debug)]
struct Findings {
    /// The events whose effects may be missing.
    loaded: VersionVector,
    first: OnceLock<DecodeError>,
    parts: Mutex<SortedSet<Vec<u8>>>,
}

/// Why the first malformed part of a document was refused.
#[derive(Clone, Debug)]
pub(crate) struct Damaged(pub(crate) DecodeError);

impl From<Damaged> for ApplyError {
    fn from(Damaged(error): Damaged) -> Self {
        ApplyError::Damaged(error)
    }
}

impl Damage {
    /// No damage so far, in a file with this version.
    pub(crate) fn none(loaded: VersionVector) -> Damage {
        Damage(Arc::new(Findings { loaded, first: OnceLock::new(), parts: Mutex::default() }))
    }

    /// The content of a part. If that is malformed, `bytes` writes the part as it was stored.
    pub(crate) fn or_empty<T: Default>(
        &self,
        decoded: Result<T, DecodeError>,
        bytes: &dyn Fn(&mut Writer),
    ) -> T {
        decoded.map_err(|error| self.record(error, bytes)).unwrap_or_default()
    }

    #[cold]
    pub(crate) fn record(&self, error: DecodeError, bytes: &dyn Fn(&mut Writer)) {
        let mut w = Writer::new();
        bytes(&mut w);
        self.parts().insert(w.into_body());
        self.0.first.get_or_init(|| error);
    }

    fn parts(&self) -> MutexGuard<'_, SortedSet<Vec<u8>>> {
        self.0.parts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fails if any part that has been decoded so far was malformed.
    #[inline]
    pub(crate) fn check(&self) -> Result<(), Damaged> {
        self.0.first.get().cloned().map(Damaged).map_or(Ok(()), Err)
    }

    /// Whether a replica at `version` may need something that is missing here.
    #[inline]
    pub(crate) fn affects(&self, version: &VersionVector) -> bool {
        self.0.first.get().is_some() && !version.covers(&self.0.loaded)
    }

    /// Writes the malformed parts for a file.
    pub(crate) fn save(&self, w: &mut Writer) {
        w.bytes(&codec::to_bytes(&self.0.loaded));
        let parts = self.parts();
        w.u64(parts.len() as u64);
        parts.iter().for_each(|part| w.bytes(part));
    }

    /// Reads what [`save`](Self::save) wrote.
    pub(crate) fn load(r: &mut Reader<'_>) -> Result<Damage, DecodeError> {
        let damage = Damage::none(codec::from_bytes(r.bytes()?)?);
        damage.0.first.get_or_init(|| r.invalid("the document was damaged when it was saved"));
        for _ in 0..r.count(1)? {
            damage.parts().insert(r.bytes()?.to_vec());
        }
        Ok(damage)
    }
}
