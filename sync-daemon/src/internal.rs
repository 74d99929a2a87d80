//! What is public only for the `sync-daemon` program, its tests and its benchmarks. Any of it can change in any release.

#[cfg(feature = "small-cli")]
pub mod http;

#[cfg(all(feature = "small-cli", feature = "fleet"))]
#[doc(no_inline)]
pub use sync_daemon_fleet::local;
#[doc(no_inline)]
pub use sync_daemon_services::versions::diff;
#[doc(no_inline)]
pub use {
    sync_daemon_engine::net::{greeting::cluster_name, pulse, size},
    sync_daemon_engine::peers::forget as forget_peers,
    sync_daemon_server::{ReloadReport, ReloadRequest},
    sync_daemon_services::devices::{check_address as check_device_address, forget as forget_devices},
    sync_daemon_services::prefixes::check_pattern,
    sync_daemon_services::{backup, builtin, command, content},
    sync_daemon_store::embedded::{Reclaimed, compact_store, renew_store_id},
    sync_daemon_store::{backoff, lanes::lane, platform::free_address},
};
