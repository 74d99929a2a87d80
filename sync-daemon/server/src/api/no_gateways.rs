//! Takes the place of `gateways.rs` in a build without the `gateways` feature, and refuses its routes.

use hyper::StatusCode;

use crate::api::Request;
use crate::api::response::{Response, text};
use crate::api::write::Handled;
use crate::services::Services;

pub(crate) use {
    refuse as connect_automerge_repo, refuse as connect_hocuspocus, refuse as connect_y_websocket,
    refuse_room as get_presence, refuse_room as listen_to_room, refuse_room as listen_to_rooms,
    refuse_room as send_message,
};

#[derive(Debug)]
pub(crate) struct Gateways;

impl Gateways {
    pub(super) fn new(_: &Services) -> Self {
        Gateways
    }
}

pub(crate) fn refuse_unknown_path(request: Request) -> Response {
    super::no_route(&request)
}

pub(crate) async fn refuse_room(request: Request) -> Handled {
    Ok(refuse(request).await)
}

pub(crate) async fn refuse(_: Request) -> Response {
    let body =
        "this peer does not serve Yjs or Automerge clients: it was built without the `gateways` feature\n";
    text(StatusCode::NOT_IMPLEMENTED, body)
}
