//! The handlers of the gateways' routes: each upgrades a request to WebSocket and starts its protocol. Those in [`rooms`]
//! are for the app's backend.

mod message_stream;
mod rooms;

use std::sync::Arc;

use sync_daemon_engine::access::Granted;
use sync_daemon_engine::conn::{self, Incoming, Pipe};
use sync_daemon_engine::net::admission::Admission;
use sync_daemon_engine::wire::{Refusal, Wire};
use tokio_tungstenite::WebSocketStream;

use crate::api::response::{self, Response};
use crate::api::{self, Request, docs};
use crate::gateway::hub::{Hub, Member};
use crate::gateway::{MAX_MESSAGE, admit, automerge_repo, hocuspocus, refuse, strays, yjs};
use crate::services::Services;
use crate::upgrade::Socket;
pub(crate) use rooms::{get_presence, listen_to_room, listen_to_rooms, send_message};

/// The rooms in which the gateway clients of one peer meet. Both Yjs providers use the same rooms.
#[derive(Debug)]
pub(crate) struct Gateways {
    automerge_repo: Arc<automerge_repo::Rooms>,
    yjs: Arc<yjs::Rooms>,
    hub: Arc<Hub>,
}

impl Gateways {
    pub(super) fn new(services: &Services) -> Self {
        Gateways {
            automerge_repo: Arc::new(automerge_repo::Rooms::new(services.tasks.clone())),
            yjs: Arc::new(yjs::Rooms::new(services.tasks.clone(), services.keep_deleted.clone())),
            hub: Hub::start(services.documents.clone(), services.tasks.clone()),
        }
    }
}

/// `/automerge-repo`. The upgrade succeeds even with a bad token, and the client is refused afterwards: in
/// Node, any other response ends the client's program.
pub(crate) async fn connect_automerge_repo(request: Request) -> Response {
    let (documents, rooms) = (request.documents().clone(), Arc::clone(&request.gateways().automerge_repo));
    let (admission, refusal) = (request.admission().clone(), request.granted().err().map(Refusal::from));
    let granted = admit::permissions(request.documents(), request.granted().cloned().unwrap_or_default());
    request.upgrade(granted, |socket| async move {
        let (ws, wire) = open_when_admitted(socket, &admission).await;
        automerge_repo::serve(ws, wire, documents, rooms, refusal).await;
    })
}

/// `/hocuspocus`. The client sends an access token for each document, and is admitted after the first one.
pub(crate) async fn connect_hocuspocus(request: Request) -> Response {
    let (documents, rooms) = (request.documents().clone(), Arc::clone(&request.gateways().yjs));
    let (admission, hub) = (request.admission().clone(), Arc::clone(&request.gateways().hub));
    let authenticator = request.services().authenticator.clone();
    let login = hocuspocus::Login::new(authenticator, request.forwarded(), request.caller().clone());
    let granted = request.granted().cloned().unwrap_or_default();
    request.upgrade(granted, |socket| async move {
        let (ws, wire) = open(socket).await;
        hocuspocus::serve(ws, wire, documents, rooms, hub, login, admission).await;
    })
}

/// `/yjs/ROOM`, for y-websocket. The room is the document `yjs/ROOM`.
pub(crate) async fn connect_y_websocket(request: Request) -> Response {
    if !request.is_upgrade() {
        return explain_room(&request).await;
    } else if request.tail().is_empty() {
        return refuse_unknown_path(request);
    }
    let admitted = match request.granted() {
        Ok(granted) => admit::room(request.documents(), request.caller(), granted.access(), request.tail())
            .await
            .map(|doc| (doc, admit::permissions(request.documents(), granted.clone()))),
        Err(denied) => Err(denied.into()),
    };
    let (documents, rooms) = (request.documents().clone(), Arc::clone(&request.gateways().yjs));
    let (admission, hub) = (request.admission().clone(), Arc::clone(&request.gateways().hub));
    match admitted {
        Ok((doc, granted)) => request.upgrade(granted.clone(), |socket| async move {
            let (ws, wire) = open_when_admitted(socket, &admission).await;
            let _membership = hub.join(&doc, Member::y_websocket(granted));
            yjs::serve(ws, wire, documents, rooms, doc).await;
        }),
        // A browser hides the status of a failed upgrade from the app, so the refusal is a close frame.
        Err(refusal) => request.upgrade(Granted::default(), |socket| async move {
            let (ws, _) = open(socket).await;
            refuse(Incoming::new(ws), refusal).await;
        }),
    }
}

/// A WebSocket upgrade for a path without an endpoint. It succeeds, so that the client can be told why it is refused.
pub(crate) fn refuse_unknown_path(request: Request) -> Response {
    request.upgrade(Granted::default(), |socket| async move {
        let (ws, wire) = open(socket).await;
        strays::refuse(Incoming::new(ws), wire).await;
    })
}

/// Answers a request that cannot become a connection to a room, with an HTTP status that says why.
async fn explain_room(request: &Request) -> Response {
    if let Err(denied) = request.granted() {
        return response::unauthorized(denied);
    }
    if request.tail().is_empty() {
        return api::no_route(request);
    }
    let doc = match docs::readable_doc(request, &format!("{}{}", admit::PREFIX, request.tail())) {
        Ok(doc) => doc,
        Err(refusal) => return *refusal,
    };
    let doc = request.documents().resolve(&doc).await.unwrap_or(doc);
    if request.documents().is_deleted(&doc).await { docs::gone() } else { response::upgrade_required() }
}

type Connection = (WebSocketStream<Pipe>, Arc<Wire>);

async fn open(socket: Socket) -> Connection {
    let wire = Arc::clone(socket.wire());
    (socket.into_websocket(conn::settings_for(MAX_MESSAGE)).await, wire)
}

async fn open_when_admitted(socket: Socket, admission: &Admission) -> Connection {
    // A client without a valid token must not take an admission slot from others.
    let wire = Arc::clone(socket.wire());
    if !wire.is_unauthenticated() {
        wire.wait_for_admission(admission).await;
    }
    open(socket).await
}
