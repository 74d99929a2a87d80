//! Validates a Yjs update that holds a whole document.

use anyhow::{Context, ensure};
use crdt::ReplicaId;
use crdt::doc::AnyDoc;
use crdt::sync::{Document, Kind};
use sync_daemon::content::native::{self, NativeError, Rules};
use yrs::updates::decoder::Decode;
use yrs::{ReadTxn, StateVector, Transact, Update};

use super::Readable;

const HAS_GAPS: &str = "some of its edits depend on edits that it does not have";

pub(super) fn read(update: Vec<u8>) -> anyhow::Result<Readable> {
    match check(&update) {
        Err(NativeError::MissingDependencies) => {
            let body = without_pending(&update).context(HAS_GAPS)?;
            Ok(Readable { body, damage: Some(format!("{HAS_GAPS}, and were left out")) })
        }
        checked => Ok(checked.map(|()| Readable { body: update, damage: None })?),
    }
}

fn check(update: &[u8]) -> Result<(), NativeError> {
    let doc = AnyDoc::create(Kind::YJS, ReplicaId::from_u128(1 << 127));
    native::apply(&mut doc.ok_or(NativeError::UnsupportedKind(Kind::YJS))?, update, &Rules::trusted())
}

/// The part of an update that Yjs shows. Yjs also saves the edits that are still waiting for their predecessors,
/// and a daemon refuses an update with such edits.
fn without_pending(update: &[u8]) -> anyhow::Result<Vec<u8>> {
    let doc = yrs::Doc::with_options(yrs::Options { skip_gc: true, ..yrs::Options::default() });
    doc.transact_mut().apply_update(Update::decode_v1(update)?)?;
    let applied = doc.transact();
    ensure!(!applied.state_vector().is_empty(), "it is not a whole document");
    let rest = applied.encode_diff_v1(&StateVector::default());
    check(&rest)?;
    Ok(rest)
}
