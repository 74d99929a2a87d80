//! Finds the daemons at which a revoked user, a revoked token or an unpaired device still has access.
//!
//! A daemon hands its revocations of the target to each neighbour, and then asks. A neighbour that gives the target no
//! access does the same in turn. A revocation may fail on one path and arrive on another, so the daemon that began has the
//! last word.

use std::sync::Arc;
use std::time::Duration;

use crdt::internal::sorted::SortedSet;
use crdt::sync::Interest;
use futures_util::future::{BoxFuture, join_all};
use serde::{Deserialize, Serialize};
use sync_daemon_engine::access::identity::{Holder, Verifier};
use sync_daemon_engine::access::short_fingerprint;
use sync_daemon_engine::neighbours::{AskError, Neighbour, Topic};
use sync_daemon_store::platform;
use tokio::time::timeout;

use super::comparison::Recent;
use super::device::Device;
use super::hello::printable;
use super::sharing::{documents, patterns};
use super::{Devices, PairError};
use crate::auth::revocations::{Entry, Target, TokenFacts, linked};

const REMAINS: Topic<Question, Report> = Topic::new("access-remains");
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Where access remains. Each list has a clause for each daemon.
#[derive(Debug, Default)]
pub struct Remains {
    /// The daemons that the revocation does not reach.
    pub unreached: Vec<String>,
    /// Those that have not answered. They get the revocation once they are linked.
    pub unconfirmed: Vec<String>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Question {
    /// The same in all questions of one check.
    check: u64,
    /// The [alias](Self::alias) of the target.
    target: String,
    /// Whether the target is known to be a device, so that only a pairing can give it access.
    is_device: bool,
    /// The documents that flow along the path of this question.
    docs: Vec<String>,
    /// Those among them that a device may still read, so that it does not matter who else passes them on.
    #[serde(default)]
    kept: Vec<String>,
    within: Duration,
}

impl Question {
    /// A daemon with limited rights recognizes the names and ids that it knows, and is not told the others.
    fn alias(&self, name: &str) -> String {
        short_fingerprint(&format!("{} {name}", self.check))
    }

    fn alias_of(&self, target: &Target) -> String {
        self.alias(&serde_json::to_string(target).unwrap_or_default())
    }

    fn is_about(&self, target: &Target) -> bool {
        self.alias_of(target) == self.target
    }

    fn is_about_holder(&self, holder: &Holder) -> bool {
        let targets =
            [holder.user.as_deref().map(Target::user), holder.token_id.as_deref().map(Target::token_id)];
        targets.iter().flatten().any(|target| self.is_about(target))
    }

    fn is_about_device(&self, device: &Device) -> bool {
        let status = device.status();
        self.is_about(&Target::user(&status.id)) || self.is_about(&Target::user(status.short_id()))
    }

    fn gap(&self, id: &str, name: &str, cause: Cause) -> Gap {
        Gap { cause, id: self.alias(id), name: printable(name) }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Report {
    /// The aliases of the daemons that give the target no access.
    closed: Vec<String>,
    gaps: Vec<Gap>,
    /// Whether the answering daemon is itself the target.
    is_target: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Gap {
    cause: Cause,
    /// The alias of the daemon's id.
    id: String,
    name: String,
}

/// The most telling comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Cause {
    Paired,
    Accepts,
    Configured,
    Bare,
    Untold,
    Behind,
    Silent,
}

impl Gap {
    fn describe(&self) -> String {
        let name = &self.name;
        match self.cause {
            Cause::Paired => format!("{name} is paired with the device"),
            Cause::Accepts => format!("{name} takes no revocations from here"),
            Cause::Configured => format!("{name} keeps syncing with a daemon that names it in --peer"),
            Cause::Bare => format!("revocations do not cross the link to {name}"),
            Cause::Untold => format!("{name} has not answered, and may take no revocations from here"),
            Cause::Silent => format!("{name} is away, or cannot confirm it"),
            Cause::Behind => format!("{name} may be linked only to the revoked daemon"),
        }
    }
}

impl Devices {
    /// Passes on the revocations of a target, and asks the other daemons whether it still has access.
    pub fn remains<'a>(
        &'a self,
        target: &'a Target,
        is_device: bool,
    ) -> BoxFuture<'a, Result<Remains, PairError>> {
        self.remains_of(target, is_device, Interest::everything(), Interest::default())
    }

    /// Like [`remains`](Self::remains), for access to those of `docs` that are not `kept`.
    pub(super) fn remains_of<'a>(
        &'a self,
        target: &'a Target,
        is_device: bool,
        docs: Interest,
        kept: Interest,
    ) -> BoxFuture<'a, Result<Remains, PairError>> {
        Box::pin(async move {
            let mut question = Question {
                check: platform::new_number(),
                target: String::new(),
                is_device,
                docs: patterns(&docs),
                kept: patterns(&kept),
                within: ANSWER_WITHIN,
            };
            question.target = question.alias_of(target);
            let Report { closed, mut gaps, .. } = ask_all(self, &question, None).await?;
            let mut closed = SortedSet::from_iter(closed.into_iter().chain(own_aliases(self, &question)));
            gaps.sort();
            let mut remains = Remains::default();
            for gap in gaps {
                // This also drops the further gaps of a daemon that several paths lead to.
                if closed.insert(gap.id.clone()) {
                    let is_silent = gap.cause == Cause::Silent;
                    let list = if is_silent { &mut remains.unconfirmed } else { &mut remains.unreached };
                    list.push(gap.describe());
                }
            }
            Ok(remains)
        })
    }

    pub(super) fn answer_what_remains(&self) {
        let (devices, recent) = (self.clone(), Arc::new(Recent::default()));
        self.0.host.documents.lanes().neighbours().answer(REMAINS, move |asker, question| {
            answer(devices.clone(), Arc::clone(&recent), asker, question)
        });
    }
}

async fn answer(
    devices: Devices,
    recent: Arc<Recent>,
    asker: Neighbour,
    mut question: Question,
) -> Result<Report, String> {
    if asker.granted().has_expired() {
        return Err("the permissions of this link have ended".to_owned());
    }
    let host = &devices.0.host;
    let is_revoked = !revocations(&devices, &question).is_empty();
    let pairing = admitted(&devices).into_iter().find(|device| question.is_about_device(device));
    let mut report = Report::default();
    let config = host.documents.config();
    let (docs, kept) = (documents(&question.docs), documents(&question.kept));
    if pairing.as_ref().is_some_and(|device| !kept.includes_all(&device.record().ours.readable().meet(&docs)))
    {
        report.gaps.push(question.gap(&config.id.to_string(), &config.name, Cause::Paired));
    } else if !question.is_device && !is_revoked && host.authenticator.is_required() {
        report.gaps.push(question.gap(&config.id.to_string(), &config.name, Cause::Accepts));
    } else if recent.insert(question.check, &format!("{is_revoked} {:?}", question.docs)) {
        // One answer covers what lies behind this daemon, and a second one if the revocation has arrived in between.
        // A further daemon that is silent must time out here first, or the asker would blame this one.
        question.within = question.within.min(ANSWER_WITHIN).mul_f32(0.8);
        report = ask_all(&devices, &question, Some(&asker)).await.map_err(|error| error.to_string())?;
        if !asker.is_fully_trusted() {
            for gap in &mut report.gaps {
                gap.name = format!("a daemon behind {}", config.name);
            }
        }
        // A pairing for other documents may matter on another path.
        if pairing.is_none() {
            report.closed.extend(own_aliases(&devices, &question));
        }
    }
    let own = host.peers.dialer().token().map(|token| TokenFacts::of(&token.to_string()));
    report.is_target = own.is_some_and(|own| {
        question.is_about(&own.target) || own.user.is_some_and(|user| question.is_about(&user))
    });
    Ok(report)
}

/// Asks every daemon that is or should be linked to this one, except the `asker`.
async fn ask_all(
    devices: &Devices,
    question: &Question,
    asker: Option<&Neighbour>,
) -> Result<Report, PairError> {
    let host = &devices.0.host;
    let status = host.monitor.brief_status().await.map_err(|_| PairError::Stopped)?;
    // A daemon that only passes the question on cannot know whether the revocation has another way.
    let silence = |is_told: bool| if is_told || asker.is_some() { Cause::Silent } else { Cause::Untold };
    let if_dialed = silence(asker.is_some() || may_write_all(devices).await);
    let mut links = host.documents.lanes().neighbours().all();
    links.retain(|link| !link.granted().has_expired());
    let mut report = Report::default();
    let mut ways = Vec::new();

    for device in admitted(devices).into_iter().filter(|device| !question.is_about_device(device)) {
        let (record, id) = (device.record(), device.id().to_string());
        let mut docs = documents(&question.docs).meet(&record.ours.readable());
        if asker.is_some() {
            // A device that this daemon only reads from gets nothing of the asker's.
            docs = docs.meet(&record.written_there());
        }
        if docs == Interest::default() {
            continue;
        }
        let if_silent = question.gap(&id, &record.name, silence(record.takes_revocations()));
        match links.iter().rfind(|link| link.device() == Some(id.as_str())) {
            Some(link) => ways.push((link, patterns(&docs), record.takes_revocations(), if_silent)),
            None => report.gaps.push(if_silent),
        }
    }
    for link in links.iter().filter(|link| link.device().is_none()) {
        let cause = if link.is_dialed() { if_dialed } else { Cause::Silent };
        let if_silent = question.gap(&link.peer().id.to_string(), &link.peer().name, cause);
        ways.push((link, question.docs.clone(), true, if_silent));
    }
    for peer in &status.peers {
        let holders = host.peers.holders_at(&peer.url);
        if holders.iter().any(|holder| question.is_about_holder(holder)) {
            // No revocation passes through this peer any more. Only a mesh knows who else dials it, and those of its
            // members that the question reaches on another path close their gaps.
            if !status.in_mesh {
                report.gaps.push(question.gap(&peer.url, "another site", Cause::Behind));
            } else if asker.is_none() {
                // Those behind the peer may count as missing already, because its link has ended.
                let others = status.members.iter().filter(|member| {
                    let is_its_user =
                        member.user.is_some() && holders.iter().any(|it| it.user == member.user);
                    !is_its_user && Some(&member.replica) != peer.id.as_ref()
                });
                report.gaps.extend(others.map(|it| question.gap(&it.replica, &it.name, Cause::Behind)));
            }
        } else if !links.iter().any(|link| link.url() == Some(peer.url.as_str())) {
            let [id, name] = [&peer.id, &peer.name].map(|it| it.as_ref().unwrap_or(&peer.url));
            report.gaps.push(question.gap(id, name, if_dialed));
        }
    }
    for member in status.members.iter().filter(|it| it.is_missing() && (it.neighbour || asker.is_none())) {
        report.gaps.push(question.gap(&member.replica, &member.name, Cause::Silent));
    }

    let entries = revocations(devices, question);
    let mut asking = Vec::new();
    for (link, docs, takes_revocations, if_silent) in ways {
        if asker.is_none_or(|asker| asker.peer().id != link.peer().id) {
            let entries = if takes_revocations { entries.clone() } else { Vec::new() };
            let kept = patterns(&documents(&question.kept).meet(&documents(&docs)));
            asking.push(ask(devices, link, Question { docs, kept, ..question.clone() }, entries, if_silent));
        }
    }
    for theirs in join_all(asking).await {
        report.closed.extend(theirs.closed);
        report.gaps.extend(theirs.gaps);
    }
    Ok(report)
}

async fn ask(
    devices: &Devices,
    link: &Neighbour,
    question: Question,
    entries: Vec<Entry>,
    if_silent: Gap,
) -> Report {
    let host = &devices.0.host;
    let asking = async {
        // If the neighbour refuses the entries, its answer shows what follows from that.
        let _ = linked::deliver(&host.authenticator, &host.peers, link, entries).await;
        link.ask(REMAINS, &question).await
    };
    let mut report = match timeout(question.within, asking).await {
        Ok(Ok(report)) => report,
        Ok(Err(AskError::Bare)) => {
            return Report { gaps: vec![Gap { cause: Cause::Bare, ..if_silent }], ..Report::default() };
        }
        _ => return Report { gaps: vec![if_silent], ..Report::default() },
    };
    for gap in &mut report.gaps {
        gap.name = printable(&gap.name);
    }
    // A configured peer that has shown no token keeps its link. No other path mends that, so the gap has an id of its own.
    if report.is_target && link.url().is_some() && link.granted().subject().is_none() {
        report.gaps.push(question.gap("configured", &link.peer().name, Cause::Configured));
    }
    report
}

/// The revocations of the target that are in force here.
fn revocations(devices: &Devices, question: &Question) -> Vec<Entry> {
    let mut entries = devices.0.host.authenticator.revocations().in_force();
    entries.retain(|entry| question.is_about(&entry.target));
    entries
}

/// The paired devices that are not revoked.
fn admitted(devices: &Devices) -> Vec<Arc<Device>> {
    let mut all = devices.0.registry.all();
    all.retain(|device| device.granted(&devices.0.host.authenticator).is_ok());
    all
}

/// Others know this daemon by its replica id, or as a device.
fn own_aliases(devices: &Devices, question: &Question) -> Vec<String> {
    let replica = devices.0.host.documents.config().id.to_string();
    devices.id().into_iter().chain([replica]).map(|id| question.alias(&id)).collect()
}

/// Whether the daemons that this one dials are known to take its revocations.
async fn may_write_all(devices: &Devices) -> bool {
    let host = &devices.0.host;
    let Some(token) = host.peers.dialer().token() else { return !host.authenticator.is_required() };
    let token = token.to_string();
    let granted = Verifier::check(&host.authenticator, &token).await;
    host.authenticator.is_required()
        && granted.is_ok_and(|it| it.is_admin() || it.access().write.includes_all(&Interest::everything()))
}
