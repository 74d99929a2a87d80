//! What a backend does with the clients of Yjs rooms: `/v1/messages` for stateless messages, and `/v1/presence`.

use std::time::Duration;

use axum::body::Body;
use crdt::sync::{DocId, Interest, Kind};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::json;
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::net::budget::Budget;

use super::message_stream::MessageStream;
use crate::api::docs::{flag, gone, readable_doc, wait_time};
use crate::api::problem::Problem;
use crate::api::response::{self, Response, problem};
use crate::api::write::{Handled, over_quota, writable_doc};
use crate::api::{Request, body};
use crate::gateway::admit::PREFIX;
use crate::gateway::hub::{Recipients, SendError};
use crate::gateway::yjs::Rooms;

/// The longest body of a message. JSON takes up to six bytes for one of the payload.
const MAX_BODY: usize = 3 << 20;
/// How long other daemons have to report their clients by default, and at most. A member of a fleet stops following an idle
/// room after twice the latter.
const DEFAULT_ROLL_CALL: Duration = Duration::from_millis(500);
const MAX_ROLL_CALL: Duration = Duration::from_secs(5);

static BUDGET: Budget = response::json_budget();

/// The body of a backend's message.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Message {
    payload: String,
    connection: Option<String>,
    subject: Option<String>,
    except: Option<String>,
}

/// `POST /v1/messages/NAME`: sends a stateless message to the clients of a room. It counts as an edit.
pub(crate) async fn send_message(mut request: Request) -> Handled {
    let doc = writable_doc(&request)?;
    check_backend(&request)?;
    check_room(&request, &doc).await?;
    let mut permit = body::WRITES.permit();
    let Message { payload, connection, subject, except } = request.json(MAX_BODY, &mut permit).await?;
    let sender = request.granted().ok().and_then(|granted| granted.subject());
    request.documents().quotas().admit_edit(sender, &doc).map_err(|exceeded| over_quota(&exceeded))?;
    let recipients = Recipients { connection, subject, except };
    request.gateways().hub.send_to_clients(&doc, recipients, &payload).await.map_err(unsent)?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
}

/// `GET /v1/messages/NAME`: streams what the clients of a room send.
pub(crate) async fn listen_to_room(request: Request) -> Handled {
    let doc = readable_doc(&request, request.tail())?;
    // These messages are not content of the room, so its readers must not see each other's.
    if !request.access().writes(&doc) {
        let reason = "you may read it, but receiving the messages of its clients takes the right to write";
        return Err(Box::new(request.forbid(StatusCode::FORBIDDEN, reason)));
    }
    check_backend(&request)?;
    check_room(&request, &doc).await?;
    let name = doc.name();
    listen(&request, name.as_str(), Interest::one(name.clone())).await
}

/// `GET /v1/messages`: streams what clients send in all rooms under `?prefix=` that the token may write and list.
pub(crate) async fn listen_to_rooms(request: Request) -> Handled {
    let prefix = match request.query("prefix").unwrap_or_default() {
        prefix if prefix.starts_with(PREFIX) => prefix,
        prefix if PREFIX.starts_with(prefix.as_str()) => PREFIX.to_owned(),
        _ => {
            let expected = format!("the start of a room's document, and those begin with {PREFIX}");
            return Err(Problem::parameter("prefix", expected).into());
        }
    };
    let asked = Interest { prefixes: vec![prefix.clone()], names: Vec::new() };
    let rooms = asked.meet(&request.listable()).meet(&request.access().write);
    if rooms == Interest::default() {
        let reason = format!("the access token may not write and list any room under {prefix}");
        return Err(Box::new(request.forbid(StatusCode::FORBIDDEN, &reason)));
    }
    check_backend(&request)?;
    if rooms.meet(&request.documents().config().interest) == Interest::default() {
        let reason = "this daemon carries none of these rooms; ask another daemon";
        return Err(Box::new(problem(StatusCode::MISDIRECTED_REQUEST, "not_carried", reason)));
    }
    listen(&request, &prefix, rooms).await
}

async fn listen(request: &Request, prefix: &str, rooms: Interest) -> Handled {
    let lifetime = wait(request)?;
    let listener = request.gateways().hub.listen(prefix, rooms, flag(request, "missed")?).await;
    Ok(MessageStream::new(request, listener, lifetime).into_response())
}

/// `GET /v1/presence/NAME`: the connections to a room and its awareness states, at all daemons.
pub(crate) async fn get_presence(request: Request) -> Handled {
    let doc = readable_doc(&request, request.tail())?;
    let wait = wait(&request)?.unwrap_or(DEFAULT_ROLL_CALL).min(MAX_ROLL_CALL);
    check_room(&request, &doc).await?;
    let connections = request.gateways().hub.connections(&doc, wait).await.map_err(unsent)?;
    // This comes second, because a member of a fleet gets the states only after it has begun to follow the room.
    let awareness = Rooms::awareness(request.documents(), &doc).await.map_err(Problem::from)?;
    Ok(response::json(json!({"connections": connections, "awareness": awareness}).to_string(), &BUDGET))
}

/// Refuses a mere editor, whose messages the clients of a room could not tell from those of their backend.
fn check_backend(request: &Request) -> Result<(), Box<Response>> {
    if request.granted().is_ok_and(Granted::may_exchange_messages) {
        return Ok(());
    }
    let reason = "only a backend may send or receive a room's messages; issue its token with \
                  `sync-daemon access-token --write ROOMS --messages`, or with the claim `sync_messages: true`";
    Err(Box::new(request.forbid(StatusCode::FORBIDDEN, reason)))
}

/// Refuses a document that Yjs clients cannot open. A room need not exist yet.
async fn check_room(request: &Request, doc: &DocId) -> Result<(), Box<Response>> {
    let wrong_kind = |reason: String| Box::new(problem(StatusCode::CONFLICT, "wrong_kind", reason));
    if !doc.as_str().starts_with(PREFIX) {
        let name = doc.name();
        return Err(wrong_kind(format!(
            "this is not a Yjs room; the room {name} is the document {PREFIX}{name}"
        )));
    }
    let id = doc.clone();
    let kind = request.documents().with(doc, move |driver, _| driver.node.kind(&id)).await;
    match kind.map_err(Problem::from)? {
        None | Some(Kind::YJS) => Ok(()),
        Some(Kind::DELETED) => Err(Box::new(gone())),
        Some(_) => Err(wrong_kind("this is not a Yjs room, but a document of another kind".to_owned())),
    }
}

fn wait(request: &Request) -> Result<Option<Duration>, Problem> {
    let Some(seconds) = request.query("wait") else { return Ok(None) };
    match seconds.trim().parse::<f64>() {
        Ok(seconds) if seconds >= 0.0 => Ok(Some(wait_time(Some(seconds)))),
        _ => Err(Problem::parameter("wait", "a number of seconds")),
    }
}

fn unsent(error: SendError) -> Problem {
    match error {
        SendError::Peer(error) => error.into(),
        SendError::NoBus => Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", error),
        too_long => Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", too_long),
    }
}
