//! The routes that take permissions away: `/v1/revocations` for operators, and `/v1/recheck` for the app's backend.

use futures_util::FutureExt;
use hyper::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_services::auth::revocations::{Entry, Rejected, Revocations, Target, TokenFacts, Withdrawal};
use sync_daemon_services::auth::{Denied, MAX_TOKEN};
use sync_daemon_services::devices::Remains;

use super::Method::{Get, Post};
use super::Path::Exact;
use super::docs::flag;
use super::response::{self, Response, text};
use super::{Auth, Request, Route, route};

pub(super) const ROUTES: &[Route] = &[
    route(Get, Exact("/v1/revocations"), Auth::Admin, |r| list(r).boxed()),
    route(Post, Exact("/v1/revocations"), Auth::Admin, |r| change(r, Action::Revoke).boxed())
        .taking(&["here_only"]),
    route(Post, Exact("/v1/revocations/undo"), Auth::Admin, |r| change(r, Action::Undo).boxed()),
    route(Post, Exact("/v1/recheck"), Auth::Admin, |r| recheck(r).boxed()),
];

const NO_AUTHENTICATION: &str =
    "this daemon does not check tokens; use one that runs with --keys, --issuer, --jwks or --auth-url\n";

/// The memory for the bodies of all requests in progress, each of which holds a token at most.
static REQUESTS: Budget = Budget::new(64 << 20);
static RESPONSES: Budget = response::json_budget();

#[derive(Clone, Copy, PartialEq)]
enum Action {
    Revoke,
    Undo,
}

/// The body of a request to revoke or undo. Exactly one field is set.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Named {
    user: Option<String>,
    token: Option<String>,
    token_id: Option<String>,
}

impl Named {
    /// The target, and when it expires. Tokens can have any form only if the app's backend checks them.
    fn resolve(&self, has_backend: bool) -> Result<(Target, Option<u64>), &'static str> {
        match (self.user.as_deref(), self.token.as_deref(), self.token_id.as_deref()) {
            (Some(""), ..) | (_, Some(""), _) | (.., Some("")) => Err("the user or token is empty\n"),
            (Some(user), None, None) => Ok((Target::user(user), None)),
            (None, None, Some(id)) => Ok((Target::token_id(id), None)),
            (None, Some(token), None) => match TokenFacts::of(token) {
                TokenFacts { is_jwt: false, .. } if !has_backend => {
                    Err("the token is not a JSON Web Token\n")
                }
                TokenFacts { target, expires, .. } => Ok((target, expires)),
            },
            _ => Err("give exactly one of user, token and token_id\n"),
        }
    }
}

/// `GET /v1/revocations`.
async fn list(request: Request) -> Response {
    let revocations = request.services().authenticator.revocations();
    revocations.refresh().await;
    respond(&json!({ "revocations": revocations.in_force() }))
}

/// `POST /v1/revocations` and `POST /v1/revocations/undo`. The change is on disk when they succeed.
async fn change(mut request: Request, action: Action) -> Response {
    let here_only = match flag(&request, "here_only") {
        Ok(here_only) => here_only,
        Err(problem) => return problem.into(),
    };
    let named: Named = match request.json(2 * MAX_TOKEN, &mut REQUESTS.permit()).await {
        Ok(named) => named,
        Err(refusal) => return *refusal,
    };
    let Some(operator) = request.granted().ok().filter(|granted| !granted.has_expired()) else {
        return response::unauthorized(Denied::Expired);
    };
    let authenticator = &request.services().authenticator;
    // Devices prove themselves with their keys, so a daemon without tokens can still ban one.
    // It may also have shut out its only peer, from which no undo could arrive.
    let may_undo = action == Action::Undo && !authenticator.revocations().in_force().is_empty();
    if !authenticator.is_required() && request.services().devices.id().is_none() && !may_undo {
        return text(StatusCode::CONFLICT, NO_AUTHENTICATION);
    }
    let (target, expires) = match named.resolve(authenticator.has_backend()) {
        Ok(resolved) => resolved,
        Err(reason) => return text(StatusCode::BAD_REQUEST, reason),
    };
    if matches!(action, Action::Revoke) && operator.subject().is_some_and(|own| Target::user(own) == target) {
        let reason = "this is the user of your own token, which could not undo the revocation; use an admin token with another --sub\n";
        return text(StatusCode::CONFLICT, reason);
    }
    let revocations = authenticator.revocations();
    revocations.refresh().await;
    let (changed, done) = match action {
        Action::Revoke => (revocations.revoke(target, expires), "added a revocation"),
        Action::Undo => (revocations.undo(&target), "undid a revocation"),
    };
    let entry: Entry = match changed {
        Ok(entry) => entry,
        Err(rejected @ Rejected::NotRevoked) => return text(StatusCode::NOT_FOUND, &format!("{rejected}\n")),
        Err(rejected @ Rejected::Full) => {
            request.documents().metrics().limit_hit("revocations");
            return text(StatusCode::CONFLICT, &format!("{rejected}\n"));
        }
    };
    let by = operator.subject().map(AsRef::<str>::as_ref);
    let (user, token) = match &entry.target {
        Target::User(user) => (Some(user.as_str()), None),
        Target::TokenId(id) => (None, Some(id.as_str())),
    };
    tracing::info!(user, token, by, address = %request.address(), "{done}");
    if let Err(failure) = save(revocations).await {
        return *failure;
    }
    let mut remains = Remains::default();
    if action == Action::Revoke && !here_only {
        remains = match request.services().devices.remains(&entry.target, false).await {
            Ok(remains) => remains,
            Err(error) => return text(StatusCode::SERVICE_UNAVAILABLE, &format!("{error}\n")),
        };
    }
    if !remains.unreached.is_empty() {
        let detail = format!(
            "the revocation is in force here, but access remains: {}. Revoke at those daemons too, or pass \
             --here-only if this is enough",
            remains.unreached.join("; ")
        );
        return response::problem(StatusCode::CONFLICT, "access_remains", detail);
    }
    let saved = revocations.is_durable();
    respond(&json!({ "revocation": entry, "saved": saved, "unconfirmed": remains.unconfirmed }))
}

/// `POST /v1/recheck`: takes back the backend's answers about a user, about a document, or about the two together.
async fn recheck(mut request: Request) -> Response {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Changed {
        user: Option<String>,
        document: Option<String>,
    }
    let Changed { user, document } = match request.json(2 * MAX_TOKEN, &mut REQUESTS.permit()).await {
        Ok(changed) => changed,
        Err(refusal) => return *refusal,
    };
    let authenticator = &request.services().authenticator;
    if !authenticator.is_required() {
        return text(StatusCode::CONFLICT, NO_AUTHENTICATION);
    } else if user.as_deref() == Some("") || user.is_none() && document.is_none() {
        return text(StatusCode::BAD_REQUEST, "give a user, a document or both, and neither of them empty\n");
    }
    let withdrawal = match Withdrawal::new(user.as_deref(), document.as_deref()) {
        Ok(withdrawal) => withdrawal,
        Err(error) => return response::problem(StatusCode::BAD_REQUEST, "invalid_name", error),
    };
    let revocations = authenticator.revocations();
    revocations.refresh().await;
    revocations.withdraw(&withdrawal);
    tracing::debug!(user, document, "withdrew answers of the app's backend");
    match save(revocations).await {
        Ok(()) => respond(&json!({ "saved": revocations.is_durable() })),
        Err(failure) => *failure,
    }
}

/// Returns once the list is on disk.
async fn save(revocations: &Revocations) -> Result<(), Box<Response>> {
    revocations.save().await.map_err(|error| {
        let reason =
            format!("the change is in force, but cannot be saved and may not survive a restart: {error}\n");
        Box::new(text(StatusCode::INTERNAL_SERVER_ERROR, &reason))
    })
}

fn respond(body: &impl Serialize) -> Response {
    response::json(serde_json::to_string(body).unwrap_or_default(), &RESPONSES)
}
