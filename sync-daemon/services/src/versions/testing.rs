//! Starts an engine with versions, for unit tests.

use std::path::Path;
use std::time::Duration;

use crdt::sync::Interest;
use sync_daemon_engine::testing::{self, Running};

use super::{VersionOptions, Versions};
use crate::changes::Feed;
use crate::jobs::Jobs;

pub(super) async fn start<const N: usize>(
    dir: &Path,
    retention: [(String, Duration); N],
) -> (Running, Versions) {
    let peer = testing::start(testing::daemon_in(dir)).await;
    let feed = Feed::new(peer.store().clone(), Interest::everything());
    let versions =
        Versions::new(peer.engine.documents().clone(), feed, VersionOptions::default(), retention.into());
    let tasks = peer.engine.tasks();
    versions.start(&Jobs::new("daemon".into(), None, tasks.clone()), tasks);
    (peer, versions)
}
