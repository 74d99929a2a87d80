//! What a client of a gateway may do here: whether it may write, and whether a Yjs client may open a room.

use crdt::sync::{Access, BadDocId, DocId, Kind};
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::wire::{Code, Refusal};

use crate::caller::Caller;

/// The prefix that turns the name of a room into the name of its document.
pub(crate) const PREFIX: &str = "yjs/";

/// The permissions that apply on this daemon. A read-only one lets every client only read.
pub(crate) fn permissions(documents: &Documents, granted: Granted) -> Granted {
    if documents.is_read_only() { granted.only_reading() } else { granted }
}

/// The document of a room, if a client with this access may open it here.
pub(crate) async fn room(
    documents: &Documents,
    caller: &Caller,
    access: &Access,
    room: &str,
) -> Result<DocId, Refusal> {
    let doc: DocId = format!("{PREFIX}{room}").parse().map_err(|error| match error {
        BadDocId::TooLong { .. } => {
            let (bytes, most) = (room.len(), DocId::MAX_BYTES - PREFIX.len());
            Code::Invalid.because(format_args!("the room name has {bytes} bytes; the limit is {most}"))
        }
        _ => Code::Invalid.because("a room name must not contain control characters"),
    })?;
    if !access.reads(&doc) {
        // The name comes last, because a close frame has room for only 123 bytes.
        let lacks_prefix = room.parse().is_ok_and(|bare| access.reads(&bare));
        let reason = if lacks_prefix {
            format!("the access token names this room without the prefix {PREFIX}; it must allow {doc}")
        } else {
            format!("the access token does not allow {doc}")
        };
        caller.refused_permission(&reason);
        return Err(Code::Forbidden.because(reason));
    }
    if !documents.config().carries(&doc) {
        return Err(Code::NotCarried.because(format_args!("this daemon does not carry {doc}")));
    }
    let doc = documents.resolve(&doc).await?;
    let id = doc.clone();
    match documents.with(&doc, move |driver, _| driver.node.kind(&id)).await? {
        None | Some(Kind::YJS) => Ok(doc),
        Some(kind) => Err(Refusal::not_yjs(kind)),
    }
}
