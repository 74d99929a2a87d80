//! `PUT /v1/attachment/HASH/NAME` and `POST /v1/attachments/NAME`: receiving a file, or a part of one.

use std::ops::Range;

use crdt::sync::DocId;
use hyper::{StatusCode, header};
use sync_daemon_engine::attachments::upload::{Upload, UploadError};
use sync_daemon_engine::attachments::{AttachmentError, FileHash, PIECE_BYTES, UNKNOWN_TYPE, is_media_type};
use sync_daemon_store::platform;

use super::{permitted_doc, range, selected, target};
use crate::api::Request;
use crate::api::body::WRITES;
use crate::api::problem::Problem;
use crate::api::response::{self, Response};
use crate::api::write::{Handled, over_quota};

/// The largest file that is received in memory, because its hash or its size is not known in advance.
const MAX_BUFFERED: usize = 32 << 20;

pub(super) async fn post(request: Request) -> Handled {
    let doc = permitted_doc(&request, request.tail())?;
    check_not_form(&request)?;
    receive_whole(request, &doc, None).await
}

pub(super) async fn put(mut request: Request) -> Handled {
    let (hash, doc) = target(&request)?;
    check_not_form(&request)?;
    let length = request.body_length();
    let (range, size) = match (request.headers().get(header::CONTENT_RANGE), length) {
        (Some(header), _) => range::announced(header.to_str().unwrap_or_default())?,
        (None, Some(size)) => (0..size, size),
        (None, None) => return receive_whole(request, &doc, Some(hash)).await,
    };
    if length.is_some_and(|length| length != range.end - range.start) {
        return Err(wrong_length().into());
    }
    let mut upload = open(&request, &doc, hash, size).await?;
    if range.start > upload.stored() {
        return Err(offset_mismatch(&format!("this daemon has only {} bytes of the file", upload.stored())));
    }
    if size == 0 {
        upload.write(0, Vec::new()).await.map_err(refusal)?;
    }
    receive(&mut request, &mut upload, range).await?;
    finish(upload).await
}

/// A form wraps its file in boundaries and headers, which would be stored as a part of the file.
fn check_not_form(request: &Request) -> Result<(), Problem> {
    if request.media_type() != "multipart/form-data" {
        return Ok(());
    }
    let detail = "send the file itself as the body, not a form: `fetch(url, { method: 'POST', body: file })`, or \
                  `curl --data-binary @FILE -H 'Content-Type: TYPE'`";
    Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_media_type", detail))
}

/// Stores a body piece by piece.
async fn receive(request: &mut Request, upload: &mut Upload, range: Range<u64>) -> Result<(), Box<Response>> {
    let mut permit = WRITES.permit();
    for offset in range.clone().step_by(PIECE_BYTES as usize) {
        if upload.is_complete() {
            break;
        }
        let length = (range.end - offset).min(PIECE_BYTES);
        let bytes = request.body_part(length as usize, &mut permit).await?;
        let is_last = offset + length == range.end;
        if bytes.len() as u64 != length
            || is_last && !request.body_part(1, &mut WRITES.permit()).await?.is_empty()
        {
            return Err(wrong_length().into());
        }
        upload.write(offset, bytes).await.map_err(refusal)?;
    }
    Ok(())
}

async fn receive_whole(mut request: Request, doc: &DocId, expected: Option<FileHash>) -> Handled {
    let mut permit = WRITES.permit();
    let body = request.body(MAX_BUFFERED, &mut permit).await?;
    let (hash, body) =
        platform::offload(move || (FileHash::of(&body), body)).await.ok_or_else(response::stopping)?;
    if expected.is_some_and(|expected| expected != hash) {
        return Err(Problem::from(AttachmentError::HashMismatch).into());
    }
    let mut upload = open(&request, doc, hash, body.len() as u64).await?;
    let pieces = body.chunks(PIECE_BYTES as usize).chain(body.is_empty().then_some(&[][..]));
    for (index, piece) in pieces.enumerate() {
        upload.write(index as u64 * PIECE_BYTES, piece.to_vec()).await.map_err(refusal)?;
    }
    finish(upload).await
}

async fn open(request: &Request, doc: &DocId, hash: FileHash, size: u64) -> Result<Upload, Box<Response>> {
    let stated = request.headers().get(header::CONTENT_TYPE).filter(|value| !value.is_empty());
    let media_type =
        stated.map_or(Some(UNKNOWN_TYPE), |value| value.to_str().ok()).filter(|it| is_media_type(it));
    let media_type = media_type.ok_or(Problem::from(AttachmentError::MediaType))?.to_owned();
    let subject = request.granted().ok().and_then(|granted| granted.subject()).cloned();
    request
        .documents()
        .quotas()
        .admit_edit(subject.as_ref(), doc)
        .map_err(|exceeded| over_quota(&exceeded))?;
    let opened = Upload::open(selected(request, doc)?, (hash, size), media_type, subject).await;
    opened.map_err(|error| match error {
        UploadError::Attachment(error) => Problem::from(error).into(),
        error => refusal(error),
    })
}

async fn finish(upload: Upload) -> Handled {
    let attachment = upload.finish().await.map_err(|error| refusal(error.into()))?;
    Ok(response::ok(response::JSON, serde_json::to_string(&attachment).unwrap_or_default()))
}

fn refusal(error: UploadError) -> Box<Response> {
    match error {
        UploadError::Quota(exceeded) => over_quota(&exceeded),
        UploadError::Attachment(AttachmentError::Deleted | AttachmentError::Incomplete { .. }) => {
            offset_mismatch("what was stored of the file has been deleted during this request")
        }
        UploadError::Attachment(error) => Problem::from(error).into(),
    }
}

fn offset_mismatch(cause: &str) -> Box<Response> {
    let detail = format!("{cause}; ask with `Content-Range: bytes */SIZE` where to continue");
    Problem::new(StatusCode::CONFLICT, "offset_mismatch", detail).into()
}

fn wrong_length() -> Problem {
    range::invalid("the body does not have the length that Content-Range announces")
}
