//! What is public only for the `sync-daemon` program, its tests and its benchmarks. Any of it can change in any release.

#[cfg(feature = "small-cli")]
#[doc(no_inline)]
pub use crate::http;
#[cfg(all(feature = "small-cli", feature = "fleet"))]
#[doc(no_inline)]
pub use sync_daemon_fleet::internal::local;
#[doc(no_inline)]
pub use sync_daemon_services::internal::versions::diff;
#[doc(no_inline)]
pub use {
    sync_daemon_engine::internal::net::{greeting::cluster_name, pulse, size},
    sync_daemon_engine::internal::peers::forget as forget_peers,
    sync_daemon_server::internal::{ReloadReport, ReloadRequest},
    sync_daemon_services::internal::auth::read_text,
    sync_daemon_services::internal::devices::{
        check_address as check_device_address, forget as forget_devices,
    },
    sync_daemon_services::internal::prefixes::check_pattern,
    sync_daemon_services::internal::{backup, builtin, command, content},
    sync_daemon_store::internal::embedded::{Reclaimed, compact_store, renew_store_id},
    sync_daemon_store::internal::{backoff, lanes::lane, platform::free_address},
};
