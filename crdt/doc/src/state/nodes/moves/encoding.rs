//! The encoding of [`Moves`], which `docs/internals/formats.md` describes.

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};

use super::{Address, Liveness, Moves, Placement, Witness};
use crate::state::path::{ContainerType, Key, Path};

const DELETED: u8 = 0;
const ATTACHED: u8 = 1;
const DETACHED: u8 = 2;

const NO_WITNESS: u8 = 0;
const MARKER: u8 = 1;
const FIELD: u8 = 2;
const CONTENT: u8 = 3;

impl Encode for Moves {
    fn encode(&self, w: &mut Writer) {
        self.enabled.encode(w);
        self.entries.encode(w);
    }
}

impl Decode for Moves {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Moves { enabled: Decode::decode(r)?, entries: Decode::decode(r)? })
    }
}

impl Encode for Address {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.0.depth() as u64);
        for key in self.0.keys() {
            key.encode(w);
        }
    }
}

impl Decode for Address {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let depth = r.count(1)?;
        if depth > Reader::MAX_DEPTH {
            return Err(r.limit("nesting depth of a path"));
        }
        let mut path = Path::default();
        let mut above = ContainerType::Map;
        for _ in 0..depth {
            let key = Key::decode(r)?;
            if !above.nests() || !key.fits(Some(above)) {
                return Err(r.invalid("the key is not valid in its parent container"));
            }
            above = key.ty;
            path.push(key);
        }
        if !path.is_movable() {
            return Err(r.invalid("the path does not lead to a map, list or text that can move"));
        }
        Ok(Address(path))
    }
}

impl Encode for Placement {
    fn encode(&self, w: &mut Writer) {
        self.to.encode(w);
        self.before.encode(w);
    }
}

impl Decode for Placement {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Placement { to: Decode::decode(r)?, before: Decode::decode(r)? })
    }
}

impl Encode for Liveness {
    fn encode(&self, w: &mut Writer) {
        match self {
            Liveness::Deleted => w.u8(DELETED),
            Liveness::Attached(witness) => {
                w.u8(ATTACHED);
                witness.encode(w);
            }
            Liveness::Detached(witness) => {
                w.u8(DETACHED);
                witness.encode(w);
            }
        }
    }
}

impl Decode for Liveness {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match r.u8()? {
            DELETED => Ok(Liveness::Deleted),
            ATTACHED => Witness::decode(r).map(Liveness::Attached),
            DETACHED => Witness::decode(r).map(Liveness::Detached),
            _ => Err(r.invalid("unknown state of a moved container")),
        }
    }
}

impl Encode for Witness {
    fn encode(&self, w: &mut Writer) {
        match self {
            Witness::None => w.u8(NO_WITNESS),
            Witness::Marker => w.u8(MARKER),
            Witness::Field(key) => {
                w.u8(FIELD);
                key.encode(w);
            }
            Witness::Content => w.u8(CONTENT),
        }
    }
}

impl Decode for Witness {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match r.u8()? {
            NO_WITNESS => Ok(Witness::None),
            MARKER => Ok(Witness::Marker),
            FIELD => match Key::decode(r)? {
                key if key.name.as_str().is_some() => Ok(Witness::Field(key)),
                _ => Err(r.invalid("the witness of a moved map is a list element")),
            },
            CONTENT => Ok(Witness::Content),
            _ => Err(r.invalid("unknown witness of a moved container")),
        }
    }
}
