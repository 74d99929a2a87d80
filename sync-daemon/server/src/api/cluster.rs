//! `GET /v1/cluster`: the size of the cluster, which a writer needs in order to wait for a majority.

use super::Request;
use super::response::{self, Response};

pub(super) async fn get(request: Request) -> Response {
    let body = serde_json::json!({ "cluster_size": request.documents().cluster_size() });
    response::ok("application/json", body.to_string())
}
