//! Takes the place of `gateway.rs` in a build without the `gateways` feature, and refuses its routes.

use hyper::StatusCode;

use crate::api::Request;
use crate::api::response::{Response, text};

pub(crate) use {
    refuse as connect_automerge_repo, refuse as connect_hocuspocus, refuse as connect_y_websocket,
};

#[derive(Debug, Default)]
pub(crate) struct Gateways {}

pub(crate) async fn refuse(_: Request) -> Response {
    let body =
        "this peer does not serve Yjs or Automerge clients: it was built without the `gateways` feature\n";
    text(StatusCode::NOT_IMPLEMENTED, body)
}
