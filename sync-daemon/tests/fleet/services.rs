//! Webhooks, saved versions, the change feed, revocations and quotas across the members of a fleet.

mod access;
mod attachments;
mod feed;
mod versions;
mod webhooks;
