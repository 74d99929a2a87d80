//! Webhooks, versions, revocations and quotas in a fleet.
