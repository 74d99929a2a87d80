//! [`Record`]: one signed change of the membership, and its bytes.

use crdt_core::codec::{Reader, Writer};

use crate::crypto::{self, FORMAT, PrivateKeys, PublicKeys, SIGNATURE_BYTES, Wrap};
use crate::error::Fault;
use crate::id::{Id, read_array};
use crate::role::Role;

#[derive(Clone)]
pub(crate) struct Record {
    /// A device, or the genesis for the root key. A request names its invitation, and the genesis has zeros.
    pub(crate) signer: Id,
    /// The latest records that the signer knew.
    pub(crate) parents: Vec<Id>,
    pub(crate) body: Body,
}

#[derive(Clone)]
pub(crate) enum Body {
    /// The first record. It has the root keys, and is the first epoch.
    Genesis {
        keys: PublicKeys,
        commitment: [u8; 32],
    },
    Invite(Invite),
    /// The keys of a device that has an invitation.
    Request(PublicKeys),
    /// Accepts a request.
    Admit(Id),
    /// Removes a member, a device or an invitation for good.
    Remove(Id),
    Epoch(Epoch),
}

#[derive(Clone)]
pub(crate) struct Invite {
    /// The public key that signs the request.
    pub(crate) key: [u8; 32],
    /// The role of a new member. Without one, this is for another device of the signer's member.
    pub(crate) role: Option<Role>,
    pub(crate) expires_ms: u64,
    /// The epoch under which the name is encrypted.
    pub(crate) epoch: Id,
    pub(crate) name: Vec<u8>,
}

/// A new key for the devices that are members after the record's parents.
#[derive(Clone)]
pub(crate) struct Epoch {
    pub(crate) commitment: [u8; 32],
    /// The key for each of them, in the order of their ids.
    pub(crate) wraps: Vec<Wrap>,
    /// The ids and keys of earlier epochs, encrypted.
    pub(crate) links: Vec<u8>,
}

impl Record {
    pub(crate) fn sign(&self, keys: &PrivateKeys) -> Vec<u8> {
        let mut out = Writer::new();
        out.u8(FORMAT);
        out.raw(&self.signer.0);
        out.u64(self.parents.len() as u64);
        self.parents.iter().for_each(|parent| out.raw(&parent.0));
        self.body.write(&mut out);
        keys.sign("record", &[], out.into_body())
    }

    pub(crate) fn is_signed(bytes: &[u8], key: &[u8; 32]) -> bool {
        crypto::is_signed(key, "record", &[], bytes)
    }

    /// It does not check the signature.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Record, Fault> {
        let mut reader = Reader::new(bytes, &[]);
        check_format(reader.u8()?)?;
        let signer = Id(read_array(&mut reader)?);
        let parents =
            (0..reader.count(32)?).map(|_| read_array(&mut reader).map(Id)).collect::<Result<_, _>>()?;
        let body = Body::read(&mut reader)?;
        reader.raw(SIGNATURE_BYTES)?;
        reader.end()?;
        Ok(Record { signer, parents, body })
    }
}

pub(crate) fn check_format(format: u8) -> Result<(), Fault> {
    match format {
        FORMAT => Ok(()),
        0 => Err(Fault::Damaged),
        _ => Err(Fault::TooNew),
    }
}

impl Body {
    fn write(&self, out: &mut Writer) {
        match self {
            Body::Genesis { keys, commitment } => {
                out.raw(&[&[0][..], &keys.signing, &keys.exchange, commitment].concat());
            }
            Body::Invite(Invite { key, role, expires_ms, epoch, name }) => {
                out.u8(1);
                out.raw(key);
                out.u8(role.map_or(0, |role| role as u8 + 1));
                out.u64(*expires_ms);
                out.raw(&epoch.0);
                out.bytes(name);
            }
            Body::Request(keys) => out.raw(&[&[2][..], &keys.signing, &keys.exchange].concat()),
            Body::Admit(request) => out.raw(&[&[3][..], &request.0].concat()),
            Body::Remove(target) => out.raw(&[&[4][..], &target.0].concat()),
            Body::Epoch(Epoch { commitment, wraps, links }) => {
                out.u8(5);
                out.raw(commitment);
                out.u64(wraps.len() as u64);
                out.raw(wraps.as_flattened());
                out.bytes(links);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Body, Fault> {
        let keys = |reader: &mut Reader<'_>| {
            Ok::<_, Fault>(PublicKeys { signing: read_array(reader)?, exchange: read_array(reader)? })
        };
        Ok(match reader.u8()? {
            0 => Body::Genesis { keys: keys(reader)?, commitment: read_array(reader)? },
            1 => Body::Invite(Invite {
                key: read_array(reader)?,
                role: match reader.u8()? {
                    0 => None,
                    1 => Some(Role::Reader),
                    2 => Some(Role::Writer),
                    _ => return Err(Fault::Damaged),
                },
                expires_ms: reader.u64()?,
                epoch: Id(read_array(reader)?),
                name: reader.bytes()?.to_vec(),
            }),
            2 => Body::Request(keys(reader)?),
            3 => Body::Admit(Id(read_array(reader)?)),
            4 => Body::Remove(Id(read_array(reader)?)),
            5 => Body::Epoch(Epoch {
                commitment: read_array(reader)?,
                wraps: (0..reader.count(size_of::<Wrap>())?)
                    .map(|_| read_array(reader))
                    .collect::<Result<_, _>>()?,
                links: reader.bytes()?.to_vec(),
            }),
            _ => return Err(Fault::Damaged),
        })
    }
}
