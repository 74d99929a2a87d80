//! Restores a Yjs document by undoing everything since the old version, with the undo manager of `yrs`.
//!
//! The result is one transaction of a new client. It deletes the newer items, and inserts a copy of each old item
//! that was deleted since. Items that are still there keep their ids, and so do the carets and offline edits beside
//! them. The copies are made from the old version, so the document may have been trimmed in the meantime.
//!
//! `yrs` sees only [placeholders](Masked) for the content, and its result is checked before it is applied.

use std::error::Error;

use crdt::ApplyError;
use crdt::yjs::{Masked, YjsDoc};
use yrs::undo::{self, StackItem};
use yrs::updates::decoder::Decode;
use yrs::{ReadTxn, Transact, UndoManager, Update};

use super::super::deep::on_large_stack;
use super::super::yjs::scratch_doc;
use super::RestoreError;

pub(super) fn restore(doc: &mut YjsDoc, old: &YjsDoc) -> Result<(), RestoreError> {
    if doc.has_content_of(old).map_err(refused)? {
        return Ok(());
    }
    let masked = doc.mask_since(old, fastrand::u32(..)).map_err(refused)?;
    let undone = on_large_stack(|| undo_changes(&masked).map_err(|error| error.to_string()));
    let update = masked.unmask(&undone.flatten().map_err(RestoreError::Failed)?).map_err(refused)?;
    let mut restored = doc.clone();
    if !restored.take_whole(&update).map_err(refused)? || !restored.has_content_of(old).map_err(refused)? {
        return Err(RestoreError::Failed("undoing the later edits does not give its content".to_owned()));
    }
    *doc = restored;
    Ok(())
}

fn refused(error: ApplyError) -> RestoreError {
    RestoreError::Failed(match error {
        ApplyError::Refused(reason) => reason.to_owned(),
        error => error.to_string(),
    })
}

/// Returns an update with the copies that undo the changes, and with all deletions.
fn undo_changes(masked: &Masked) -> Result<Vec<u8>, Box<dyn Error>> {
    let doc = scratch_doc(masked.client());
    let root = doc.get_or_insert_array(Masked::ROOT);
    doc.transact_mut().apply_update(Update::decode_v1(masked.old_state())?)?;

    let mut transaction = doc.transact_mut();
    transaction.apply_update(Update::decode_v1(masked.changes())?)?;
    let changes =
        StackItem::new(doc.guid(), transaction.delete_set().clone(), transaction.insert_set().clone());
    drop(transaction);

    let before = doc.transact().state_vector();
    let options = undo::Options { init_undo_stack: vec![changes], ..undo::Options::default() };
    let mut manager = UndoManager::with_options(options);
    manager.expand_scope(&doc, &root);
    manager.undo_blocking();
    Ok(doc.transact().encode_diff_v1(&before))
}
