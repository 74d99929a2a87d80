//! [`Conditions`]: what a write requires of its document and of a lease.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::DocId;
use hyper::StatusCode;
use sync_daemon_services::decision::etag::Preconditions;
use sync_daemon_services::decision::intent::Intent;

use crate::api::problem::Problem;
use crate::api::response::{self, Response};
use crate::api::{Request, etag};

/// The precondition headers of a request, and its `?lease=` and `?fence=`.
#[derive(Clone, Debug)]
pub(in crate::api) struct Conditions {
    preconditions: Preconditions,
    fence: Option<(String, u64)>,
}

impl Conditions {
    pub(in crate::api) fn parse(request: &Request) -> Result<Self, Box<Response>> {
        Ok(Conditions { preconditions: etag::preconditions(request.headers()), fence: fence(request)? })
    }

    pub(in crate::api) fn is_empty(&self) -> bool {
        self.preconditions.is_empty() && self.fence.is_none()
    }

    /// The client's write to `doc` under these conditions.
    pub(super) fn into_intent(
        self,
        request: &Request,
        doc: DocId,
        wait: Duration,
    ) -> Result<Arc<Intent>, Box<Response>> {
        let granted = request.granted().map_err(response::unauthorized)?.clone();
        let documents = request.documents().clone();
        Ok(Arc::new(Intent::new(documents, doc, granted, self.preconditions, self.fence, wait)))
    }
}

fn fence(request: &Request) -> Result<Option<(String, u64)>, Box<Response>> {
    let (name, fence) = match (request.query("lease"), request.query("fence")) {
        (None, None) => return Ok(None),
        (name, fence) => (name.unwrap_or_default(), fence.unwrap_or_default()),
    };
    let name: DocId = name
        .parse()
        .map_err(|_| Problem::parameter("lease", "the name of the lease that `fence` belongs to"))?;
    let fence = fence.trim().parse();
    let fence =
        fence.map_err(|_| Problem::parameter("fence", "the fencing number that `lease` was granted with"))?;
    if !request.granted().is_ok_and(|granted| granted.writes(&name)) {
        return Err(Box::new(
            request.forbid(StatusCode::FORBIDDEN, "the access token does not allow this lease"),
        ));
    } else if !request.store().exists() {
        let detail = "a daemon that runs with --in-memory has no leases";
        return Err(Problem::new(StatusCode::CONFLICT, "no_store", detail).into());
    }
    Ok(Some((name.to_string(), fence)))
}
