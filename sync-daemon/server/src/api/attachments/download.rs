//! `GET /v1/attachment/HASH/NAME`: streams a file, and keeps browsers from running it as a page.

use axum::body::Body;
use futures_util::{StreamExt, stream};
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::{Method, StatusCode};
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::attachments::{Attachment, AttachmentError, PIECE_BYTES, Reader};
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_services::auth::Denied;
use sync_daemon_store::throttle::warn_throttled;

use super::{range, selected, target};
use crate::api::Request;
use crate::api::problem::Problem;
use crate::api::response::{self, LimitHit, Response};
use crate::api::write::Handled;

/// The pieces that wait for clients to read them.
static BUDGET: Budget = Budget::new(512 << 20);
/// The images that a browser may show by themselves. Others, such as SVG, can contain scripts.
const RASTER_IMAGES: [&str; 6] = ["png", "jpeg", "gif", "webp", "avif", "bmp"];

pub(super) async fn get(request: Request) -> Handled {
    let (hash, doc) = target(&request)?;
    let (attachment, reader) = selected(&request, &doc)?.open(&hash).await.map_err(Problem::from)?;
    let (size, etag) = (attachment.size, format!("\"{hash}\""));
    let text = |name| request.headers().get(name).and_then(|value| value.to_str().ok());
    let is_cached = |tags: &str| tags.split(',').any(|tag| tag.trim().trim_start_matches("W/") == etag);
    let asked = text(header::RANGE).filter(|_| text(header::IF_RANGE).is_none_or(|tag| tag == etag));
    let asked = asked.and_then(|header| range::requested(header, size));

    let mut response = Response::new(Body::empty());
    if text(header::IF_NONE_MATCH).is_some_and(is_cached) {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
    } else if asked.as_ref().is_some_and(|range| range.is_empty()) {
        let detail = format!("the attachment has {size} bytes");
        response = response::problem(StatusCode::RANGE_NOT_SATISFIABLE, "invalid_range", detail);
        set(&mut response, header::CONTENT_RANGE, format!("bytes */{size}"));
        return Ok(response);
    } else {
        let range = asked.clone().unwrap_or(0..size);
        if request.method() != Method::HEAD {
            let granted = request.granted().cloned().unwrap_or_default();
            *response.body_mut() = stream_of(reader.within(range.clone()), size, granted).await?;
        }
        set(&mut response, header::CONTENT_LENGTH, (range.end - range.start).to_string());
        if asked.is_some() {
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
            set(
                &mut response,
                header::CONTENT_RANGE,
                format!("bytes {}-{}/{size}", range.start, range.end - 1),
            );
        }
    }
    set(&mut response, header::ETAG, etag);
    describe(&mut response, attachment);
    Ok(response)
}

/// Reads the first piece at once, so that its failure is an error response. A later one breaks off the body.
async fn stream_of(mut reader: Reader, size: u64, granted: Granted) -> Result<Body, Box<Response>> {
    let mut permit = BUDGET.permit();
    if !permit.resize(size.min(PIECE_BYTES) as usize) {
        let mut response = response::retry_after(1, "too many downloads are in progress; try again later\n");
        response.extensions_mut().insert(LimitHit("response_memory"));
        return Err(Box::new(response));
    }
    let first = reader.next().await.map_err(Problem::from)?;
    let rest = stream::try_unfold((reader, permit), async |(mut reader, permit)| {
        let next =
            reader.next().await.inspect_err(|error| warn_throttled!(%error, "a download was broken off"))?;
        Ok::<_, AttachmentError>(next.map(|bytes| (bytes, (reader, permit))))
    });
    let rest = rest.map(move |piece| match granted.is_withdrawn() {
        true => Err(axum::BoxError::from(Denied::Revoked)),
        false => Ok(piece?),
    });
    Ok(Body::from_stream(stream::iter(first.map(Ok)).chain(rest)))
}

fn describe(response: &mut Response, Attachment { media_type, .. }: Attachment) {
    let shown = Shown::of(&media_type);
    let disposition = if shown == Shown::Download { "attachment" } else { "inline" };
    set(response, header::CONTENT_DISPOSITION, disposition.to_owned());
    set(response, header::CONTENT_TYPE, media_type);
    // A tab plays a file in a page of the browser's own, which requests the file again. That takes the file's origin,
    // but no script.
    let policy = match shown {
        Shown::Player => "sandbox allow-same-origin; default-src 'none'; media-src 'self'",
        Shown::Image | Shown::Download => "sandbox; default-src 'none'",
    };
    set(response, header::CONTENT_SECURITY_POLICY, policy.to_owned());
    set(response, header::ACCEPT_RANGES, "bytes".to_owned());
    // A browser may keep the file, but has to ask whether it may still show it.
    set(response, header::CACHE_CONTROL, "private, no-cache".to_owned());
}

/// What a browser does with a file that is opened in a tab.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shown {
    Image,
    Player,
    Download,
}

impl Shown {
    fn of(media_type: &str) -> Shown {
        let essence = media_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        match essence.split_once('/') {
            Some(("image", format)) if RASTER_IMAGES.contains(&format) => Shown::Image,
            // Browsers treat any type that ends in `+xml` as a document.
            Some(("audio" | "video", format)) if !format.contains('+') => Shown::Player,
            _ => Shown::Download,
        }
    }
}

fn set(response: &mut Response, name: HeaderName, value: String) {
    if let Ok(value) = HeaderValue::try_from(value) {
        response.headers_mut().insert(name, value);
    }
}
