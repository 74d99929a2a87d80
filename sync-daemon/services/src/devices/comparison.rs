//! Checks whether daemons that may not see each other's status, such as paired devices, agree on the documents that they
//! share. Each one that is asked checks its own devices and peers in turn.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crdt::ReplicaId;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{Interest, MAX_INTERESTS};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use serde::{Deserialize, Serialize};
use sync_daemon_engine::access::short_fingerprint;
use sync_daemon_engine::neighbours::{Neighbour, Topic};
use sync_daemon_engine::status::Status;
use sync_daemon_store::{platform, reserved};
use tokio::time::timeout;

use super::Devices;
use super::device::Device;
use super::hello::printable;
use super::key::DeviceId;
use super::sharing::{documents, overlap, patterns};

const COMPARE: Topic<Question, Description> = Topic::new("compare");
pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(25);
const QUESTIONS_AT_ONCE: usize = 16;
/// How many checks a daemon recognises when they reach it again.
const MAX_RECENT: usize = 1024;

#[derive(Clone, Serialize, Deserialize)]
struct Question {
    /// The same in all questions of one check.
    check: u64,
    docs: Vec<String>,
    /// The devices that others compare.
    visited: Vec<DeviceId>,
    within: Duration,
}

impl Question {
    fn new(docs: &Interest, visited: Vec<DeviceId>, within: Duration) -> Self {
        Question { check: platform::new_number(), docs: patterns(docs), visited, within }
    }

    fn about(&self, shared: &Interest) -> Self {
        Question { docs: patterns(&documents(&self.docs).meet(shared)), ..self.clone() }
    }
}

/// The answer to a [`Question`].
#[derive(Default, Serialize, Deserialize)]
struct Description {
    /// Those of the requested documents that the daemon shares too.
    docs: Vec<String>,
    fingerprint: u64,
    /// Why the daemon does not count as converged, even with an equal fingerprint. It names no document and no daemon.
    problem: Option<String>,
    /// The ids of the daemons behind this one that could not be asked.
    peers: Vec<String>,
}

/// The result of asking other daemons what they have.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Comparison {
    /// A sentence for each one that is away or differs.
    pub problems: Vec<String>,
    /// The ids of the daemons that are not compared, because a bare link, which carries only documents, leads to them.
    /// Each has the name of the daemon that leads to it.
    pub peers: SortedMap<String, String>,
}

/// The ids of the daemons that could not be asked, or else a sentence about the problem.
type Outcome = Result<Vec<String>, String>;

/// The checks that this daemon has passed on, so that none goes round a cycle.
#[derive(Default)]
pub(super) struct Recent(Mutex<VecDeque<(u64, String)>>);

impl Recent {
    /// Returns whether the check has not yet asked about this subject.
    pub(super) fn insert(&self, check: u64, subject: &str) -> bool {
        let key = (check, short_fingerprint(subject));
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if recent.contains(&key) {
            return false;
        }
        recent.push_front(key);
        recent.truncate(MAX_RECENT);
        true
    }
}

impl Devices {
    /// Compares this daemon with the linked one that has this replica id, or else with its devices.
    pub fn compare_with<'a>(&'a self, peer: Option<&'a str>) -> BoxFuture<'a, Comparison> {
        let Some(peer) = peer else { return self.compare() };
        Box::pin(async move {
            let mut links = links(self);
            links.retain(|link| link.peer().id.to_string() == peer);
            if links.is_empty() {
                return Comparison { problems: vec!["a link has ended".to_owned()], ..Comparison::default() };
            }
            let question = Question::new(&Interest::everything(), Vec::new(), ANSWER_WITHIN);
            compare_peers(self, links, &question).await
        })
    }

    pub(crate) fn answer_comparisons(&self) {
        let devices = self.clone();
        let recent = Arc::new(Recent::default());
        let neighbours = self.0.host.documents.lanes().neighbours();
        neighbours.answer(COMPARE, move |asker, question| {
            answer(devices.clone(), Arc::clone(&recent), asker, question)
        });
    }
}

/// Compares `docs` with each device that shares some of them.
pub(super) async fn compare_all(
    devices: &Devices,
    docs: &Interest,
    visited: Vec<DeviceId>,
    within: Duration,
) -> Comparison {
    compare_devices(devices, &Question::new(docs, visited, within)).await
}

async fn compare_devices(devices: &Devices, question: &Question) -> Comparison {
    let docs = documents(&question.docs);
    let mut asking = Vec::new();
    for device in devices.0.registry.all() {
        let shared = shared(devices, &device);
        if !question.visited.contains(&device.id()) && overlap(&docs, &shared) {
            let name = device.status().name;
            asking.push((name, compare_device(devices.clone(), device, question.about(&shared)).boxed()));
        }
    }
    gather(asking).await
}

async fn compare_peers(devices: &Devices, links: Vec<Neighbour>, question: &Question) -> Comparison {
    let mut asking = Vec::new();
    for link in links {
        let question = question.about(&shared_on(devices, &link));
        if link.device().is_none() && !question.docs.is_empty() {
            let name = link.peer().name.clone();
            asking.push((name, compare_peer(devices.clone(), link, question).boxed()));
        }
    }
    gather(asking).await
}

fn gather(asking: Vec<(String, BoxFuture<'static, Outcome>)>) -> BoxFuture<'static, Comparison> {
    let named = asking.into_iter().map(|(name, outcome)| outcome.map(move |outcome| (name, outcome)));
    let mut outcomes = stream::iter(named).buffer_unordered(QUESTIONS_AT_ONCE).boxed();
    Box::pin(async move {
        let mut comparison = Comparison::default();
        while let Some((name, outcome)) = outcomes.next().await {
            match outcome {
                Ok(peers) => comparison.peers.extend(peers.into_iter().map(|id| (id, name.clone()))),
                Err(problem) => comparison.problems.push(problem),
            }
        }
        comparison.problems.sort();
        comparison
    })
}

async fn compare_device(devices: Devices, device: Arc<Device>, mut question: Question) -> Outcome {
    let status = device.status();
    let name = format!("the device {}", status.name);
    if !status.connected {
        let error = status.error.as_deref().unwrap_or("connecting");
        return Err(format!("not connected to {name}: {error}; if it is gone for good, unpair it"));
    }
    let docs = documents(&question.docs);
    // The device need not ask those that this daemon compares on the same documents.
    question.visited.extend(devices.0.registry.id());
    for other in devices.0.registry.all() {
        let accepted = other.record().theirs.unwrap_or_default().readable();
        if shared(&devices, &other).meet(&accepted).includes_all(&docs) {
            question.visited.push(other.id());
        }
    }
    let theirs = async { ask(&device.neighbour(question.within).await?, &question).await }.await;
    judge(&devices, &name, &docs, theirs).await
}

async fn compare_peer(devices: Devices, link: Neighbour, question: Question) -> Outcome {
    if link.is_bare() {
        return Ok(vec![link.peer().id.to_string()]);
    }
    let theirs = ask(&link, &question).await;
    judge(&devices, &link.peer().name, &documents(&question.docs), theirs).await
}

async fn ask(link: &Neighbour, question: &Question) -> io::Result<Description> {
    timeout(question.within, link.ask(COMPARE, question)).await?.map_err(io::Error::other)
}

async fn judge(devices: &Devices, name: &str, docs: &Interest, theirs: io::Result<Description>) -> Outcome {
    let failed = |cause: String| format!("cannot compare the documents with {name}: {cause}");
    let theirs = theirs.map_err(|error| failed(error.to_string()))?;
    let docs = docs.meet(&documents(&theirs.docs));
    let ours = devices.0.host.monitor.fingerprint(&docs).await.map_err(|error| failed(error.to_string()))?;
    if ours != theirs.fingerprint {
        let shared = patterns(&docs).join(", ");
        return Err(format!("{name} has different versions of some documents in {shared}"));
    }
    match theirs.problem {
        Some(problem) => Err(format!("{name} reports that {}", printable(&problem))),
        None => Ok(theirs.peers),
    }
}

async fn answer(
    devices: Devices,
    recent: Arc<Recent>,
    asker: Neighbour,
    question: Question,
) -> Result<Description, String> {
    if asker.granted().has_expired() {
        return Err("the permissions of this link have ended".to_owned());
    }
    if question.docs.len() > MAX_INTERESTS {
        return Err("the question names too many documents".to_owned());
    }
    let question = question.about(&shared_on(&devices, &asker));
    let description = if !question.docs.is_empty() && recent.insert(question.check, &question.docs.join("\n"))
    {
        describe_all(&devices, question, asker.peer().id).await
    } else {
        describe_own(&devices, question.docs).await
    };
    description.map_err(|error| error.to_string())
}

/// Describes this daemon, and those behind it.
async fn describe_all(
    devices: &Devices,
    mut question: Question,
    asker: ReplicaId,
) -> io::Result<Description> {
    let status = devices.0.host.monitor.status("", 0).await.map_err(io::Error::other)?;
    // A further daemon that is silent must time out here first, or the asker would blame this one.
    question.within = question.within.min(ANSWER_WITHIN).mul_f32(0.8);
    let mut links = links(devices);
    links.retain(|link| link.peer().id != asker);
    let (of_devices, of_peers) =
        tokio::join!(compare_devices(devices, &question), compare_peers(devices, links, &question));
    let problems = [
        (is_damaged(&status), "it has failed or has damaged documents; see its status"),
        (misses_a_peer(&status), "one of its peers is away; run this check there"),
        (!of_devices.problems.is_empty(), "another of its devices is away or differs; run this check there"),
        (!of_peers.problems.is_empty(), "a daemon behind it is away or differs; run this check there"),
    ];
    let problem = problems.into_iter().find_map(|(applies, problem)| applies.then(|| problem.to_owned()));
    let peers = of_devices.peers.into_keys().chain(of_peers.peers.into_keys()).collect();
    let own = describe_own(devices, question.docs).await?;
    Ok(Description { problem, peers, ..own })
}

async fn describe_own(devices: &Devices, docs: Vec<String>) -> io::Result<Description> {
    let fingerprint =
        devices.0.host.monitor.fingerprint(&documents(&docs)).await.map_err(io::Error::other)?;
    Ok(Description { docs, fingerprint, ..Description::default() })
}

fn is_damaged(status: &Status) -> bool {
    status.failure.is_some() || !matches!(&*status.store, "ok" | "memory") || !status.quarantined.is_empty()
}

fn misses_a_peer(status: &Status) -> bool {
    let has_peer = status.links.iter().any(|link| link.role == "daemon" && link.device.is_none());
    (status.cluster_size > Some(1) && !has_peer)
        || status.peers.iter().any(|peer| !peer.connected)
        || status.members.iter().any(|member| member.is_missing())
}

fn links(devices: &Devices) -> Vec<Neighbour> {
    devices.0.host.documents.lanes().neighbours().all()
}

fn carried(devices: &Devices) -> Interest {
    reserved::strip(&devices.0.host.documents.config().interest)
}

/// The documents that this daemon carries and shares with a device.
fn shared(devices: &Devices, device: &Device) -> Interest {
    device.record().ours.readable().meet(&carried(devices))
}

/// The same for any neighbour. The fingerprints of prefixes give names away, so it takes the right to list them.
fn shared_on(devices: &Devices, link: &Neighbour) -> Interest {
    let Some(id) = link.device() else {
        return reserved::strip(&link.granted().listable()).meet(&carried(devices));
    };
    let device = devices.0.registry.all().into_iter().find(|device| device.status().id == id);
    device.map(|device| shared(devices, &device)).unwrap_or_default()
}
