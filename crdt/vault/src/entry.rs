//! [`Envelope`]: the encrypted and signed form of an edit, a snapshot, a deletion or a presence.

use crdt_core::codec::{Reader, Writer};

use crate::crypto::{self, FORMAT, PrivateKeys, Random, SIGNATURE_BYTES, Secret};
use crate::epochs::Epochs;
use crate::error::Fault;
use crate::id::{CarrierId, Id, head, read_array};
use crate::record::check_format;
use crate::role::Role;
use crate::roster::{Node, Roster};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Edit,
    Snapshot,
    Deletion,
    Presence,
}

/// Who seals, and under which epoch.
pub(crate) struct Signer<'a> {
    pub(crate) epoch: Id,
    pub(crate) key: &'a Secret,
    /// Its position among the recipients of the epoch.
    pub(crate) index: usize,
    pub(crate) keys: &'a PrivateKeys,
}

pub(crate) struct Opened {
    pub(crate) kind: Kind,
    pub(crate) signer: Id,
    /// It ends with the padding.
    pub(crate) payload: Vec<u8>,
}

pub(crate) struct Envelope<'a> {
    bytes: &'a [u8],
    kind: Kind,
    /// The start of the epoch's id. The signature covers all of it.
    epoch: [u8; 8],
    signer: u64,
    ciphertext: &'a [u8],
}

impl<'a> Envelope<'a> {
    pub(crate) fn seal(
        kind: Kind,
        carrier: CarrierId,
        payload: &[u8],
        by: Signer<'_>,
        random: Random<'_>,
    ) -> Vec<u8> {
        let mut padded = payload.to_vec();
        padded.resize(padded_length(payload.len()), 0);
        let mut out = Writer::new();
        out.raw(&[FORMAT, kind as u8]);
        out.raw(&head::<8>(&by.epoch.0));
        out.u64(by.index as u64);
        out.raw(&by.key.derive("entry", &carrier.0).encrypt(&padded, random));
        by.keys.sign("entry", &[&by.epoch.0[..], &carrier.0].concat(), out.into_body())
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Self, Fault> {
        let mut reader = Reader::new(bytes, &[]);
        check_format(reader.u8()?)?;
        let kinds = [Kind::Edit, Kind::Snapshot, Kind::Deletion, Kind::Presence];
        let kind = *kinds.get(usize::from(reader.u8()?)).ok_or(Fault::Damaged)?;
        let (epoch, signer) = (read_array(&mut reader)?, reader.u64()?);
        let ciphertext =
            reader.raw(reader.remaining().checked_sub(SIGNATURE_BYTES).ok_or(Fault::Damaged)?)?;
        Ok(Envelope { bytes, kind, epoch, signer, ciphertext })
    }

    pub(crate) fn open(&self, carrier: CarrierId, roster: &Roster, epochs: &Epochs) -> Result<Opened, Fault> {
        let mut result = Err(Fault::NoKey);
        // A member could make two epochs whose ids start alike.
        for epoch in roster.starting_with(self.epoch) {
            result = result.or_else(|_| self.open_under(epoch, carrier, roster, epochs));
        }
        result
    }

    fn open_under(
        &self,
        epoch: &Node,
        carrier: CarrierId,
        roster: &Roster,
        epochs: &Epochs,
    ) -> Result<Opened, Fault> {
        let signer = usize::try_from(self.signer).ok().and_then(|index| epoch.recipients.get(index));
        let signer = *signer.ok_or(Fault::Forged)?;
        let (keys, seat) = roster.keys(signer).zip(roster.seat(signer)).ok_or(Fault::Forged)?;
        if !crypto::is_signed(&keys.signing, "entry", &[&epoch.id.0[..], &carrier.0].concat(), self.bytes) {
            return Err(Fault::Forged);
        } else if seat.role == Role::Reader && self.kind != Kind::Presence {
            return Err(Fault::Unauthorized);
        }
        let key = epochs.key(epoch.id).ok_or(Fault::NoKey)?.derive("entry", &carrier.0);
        Ok(Opened { kind: self.kind, signer, payload: key.decrypt(self.ciphertext).ok_or(Fault::Damaged)? })
    }
}

/// Padmé (Nikitin et al., 2019), which adds at most 12%. A length then has no more significant bits than its exponent.
fn padded_length(length: usize) -> usize {
    let exponent = length.max(2).ilog2();
    length.next_multiple_of(1 << (exponent - exponent.ilog2() - 1))
}

#[cfg(test)]
mod tests {
    #[test]
    fn padding_rounds_up_to_few_significant_bits() {
        let padded = [0, 1, 8, 9, 33, 100, 1_000, 1_000_001].map(super::padded_length);
        assert_eq!(padded, [0, 1, 8, 10, 36, 104, 1_024, 1_015_808]);
    }
}
