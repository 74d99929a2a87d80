//! Checks whether paired devices have the same documents. Each device that is asked checks its own devices in turn.

use std::io;
use std::time::Duration;

use crdt::sync::Interest;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use sync_daemon_engine::status::Status;
use sync_daemon_store::reserved;

use super::Devices;
use super::channel::Request;
use super::device::Device;
use super::hello::printable;
use super::key::DeviceId;
use super::sharing::{documents, overlap, patterns};

pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(4);

/// The answer to [`Request::Compare`].
#[derive(Serialize, Deserialize)]
pub(super) struct Description {
    /// Those of the requested documents that the device shares too.
    docs: Vec<String>,
    fingerprint: u64,
    /// Why the device does not count as converged, even with an equal fingerprint. It names no document and no daemon.
    problem: Option<String>,
}

/// Returns a sentence for each device that shares some of `docs`, and is not known to have the same versions of them.
pub(super) async fn problems(
    devices: &Devices,
    docs: &Interest,
    mut visited: Vec<DeviceId>,
    within: Duration,
) -> Vec<String> {
    let mut asked = devices.0.registry.all();
    asked.retain(|device| !visited.contains(&device.id()) && overlap(docs, &shared(devices, device)));
    visited.extend(devices.0.registry.id());
    let results = join_all(asked.iter().map(|device| compare(devices, device, docs, &visited, within))).await;
    results.into_iter().filter_map(Result::err).collect()
}

async fn compare(
    devices: &Devices,
    device: &Device,
    docs: &Interest,
    visited: &[DeviceId],
    within: Duration,
) -> Result<(), String> {
    let status = device.status();
    let name = status.name;
    if !status.connected {
        let error = status.error.as_deref().unwrap_or("connecting");
        return Err(format!(
            "not connected to the device {name}: {error}; if it is gone for good, unpair it"
        ));
    }
    let failed = |cause: String| format!("cannot compare the documents with the device {name}: {cause}");
    let docs = docs.meet(&shared(devices, device));
    // The device need not ask those that this daemon compares on the same documents.
    let mut visited = visited.to_vec();
    for other in devices.0.registry.all() {
        let accepted = other.record().theirs.unwrap_or_default().readable();
        if shared(devices, &other).meet(&accepted).includes_all(&docs) {
            visited.push(other.id());
        }
    }
    let request = Request::Compare { docs: patterns(&docs), visited, within };
    let theirs: Description = device.ask(request, within).await.map_err(|error| failed(error.to_string()))?;

    let docs = docs.meet(&documents(&theirs.docs));
    let ours = devices.0.host.monitor.fingerprint(&docs).await.map_err(|error| failed(error.to_string()))?;
    if ours != theirs.fingerprint {
        let shared = patterns(&docs).join(", ");
        return Err(format!("the device {name} has different versions of some documents in {shared}"));
    }
    match theirs.problem {
        Some(problem) => Err(format!("the device {name} reports that {}", printable(&problem))),
        None => Ok(()),
    }
}

/// Describes the state of some documents to a device.
pub(super) async fn describe(
    devices: &Devices,
    asker: &Device,
    docs: &[String],
    visited: Vec<DeviceId>,
    within: Duration,
) -> io::Result<Description> {
    let monitor = &devices.0.host.monitor;
    let docs = documents(docs).meet(&shared(devices, asker));
    let status = monitor.status("", 0).await.map_err(io::Error::other)?;
    let mut problem = own_problem(&status);
    // A further device that is silent must time out here first, or the asker would blame this one.
    let within = within.min(ANSWER_WITHIN).mul_f32(0.8);
    if problem.is_none() && !problems(devices, &docs, visited, within).await.is_empty() {
        problem = Some("another of its devices is away or differs; run this check there");
    }
    let fingerprint = monitor.fingerprint(&docs).await.map_err(io::Error::other)?;
    Ok(Description { docs: patterns(&docs), fingerprint, problem: problem.map(str::to_owned) })
}

fn own_problem(status: &Status) -> Option<&'static str> {
    if status.failure.is_some() || status.store.starts_with("failed") || !status.quarantined.is_empty() {
        return Some("it has failed or has damaged documents; see its status");
    }
    let mut peers = status.links.iter().filter(|link| link.role == "daemon" && link.device.is_none());
    let is_cut_off = status.cluster_size > Some(1) && peers.clone().next().is_none();
    let is_behind = peers.any(|link| link.behind > 0 || link.catching_up);
    let is_away = is_cut_off || status.peers.iter().any(|peer| !peer.connected);
    (is_behind || is_away).then_some("one of its peers is away or behind; run this check there")
}

/// The documents that this daemon carries and shares with a device.
fn shared(devices: &Devices, device: &Device) -> Interest {
    let carried = reserved::strip(&devices.0.host.documents.config().interest);
    device.record().ours.readable().meet(&carried)
}
