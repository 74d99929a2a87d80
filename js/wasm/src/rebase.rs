//! Replays unsent edits on a daemon's snapshot, which has dropped the history that they build on.

use crdt::{Delta, Doc, Replicated};
use wasm_bindgen::prelude::*;

use crate::convert::parse_replica;
use crate::doc::{RawDoc, now};
use crate::error::{Result, error};
use crate::pack::Packer;
use crate::spans::encode_version;

/// Replays the edits that the snapshot lacks, as the replica `author`. Returns the result as a delta, and describes the
/// edits whose places are gone.
#[wasm_bindgen]
pub fn rebase(ours: &RawDoc, snapshot: &[u8], author: &str) -> Result<JsValue> {
    let snapshot = Delta::from_bytes(snapshot).map_err(error)?;
    let mut onto = Doc::new(parse_replica(author)?);
    onto.apply(&snapshot).map_err(error)?;
    let received = encode_version(onto.version());

    let (doc, dropped) = ours.read().rebase(onto).apply(now(), |_| true);
    let delta = doc.delta_since(&Default::default()).to_bytes();
    let dropped = Vec::from_iter(dropped.iter().map(ToString::to_string));
    Ok(Packer::build(|out| {
        out.object(&[("delta", &&delta[..]), ("received", &&received[..]), ("dropped", &dropped)]);
    }))
}
