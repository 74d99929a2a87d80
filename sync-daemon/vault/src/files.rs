//! Gives a carrier the attachments that this device has kept beside the document.

use std::io::Cursor;

use sync_daemon_client::{AttachmentError, Attachments};
use sync_daemon_engine::attachments::UNKNOWN_TYPE;

pub(crate) async fn copy_all(kept: &Attachments, carried: &Attachments) -> Result<(), AttachmentError> {
    let known = carried.list().await?;
    for file in kept.list().await? {
        let is_known = known.iter().any(|other| other.hash == file.hash);
        if file.stored == file.size && !is_known {
            let sealed = kept.read(&file.hash).await?;
            carried.add(Cursor::new(&sealed), UNKNOWN_TYPE).await?;
        }
    }
    Ok(())
}
