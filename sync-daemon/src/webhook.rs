//! Webhooks: signed HTTP requests that tell an app's backend about each change in the [feed](sync_daemon_store::feed).
//!
//! Add a [`Webhook`] to [`PeerOptions::webhooks`](crate::PeerOptions::webhooks). Each change is delivered at least once, also after an outage of
//! the endpoint or a crash of the peer. In a fleet, one of the members that have the webhook sends it.

pub use sync_daemon_services::webhook::{BadWebhook, Secret, Webhook};
