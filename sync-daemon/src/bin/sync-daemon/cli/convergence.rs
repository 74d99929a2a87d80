//! `status --cluster`: discovers the daemons of a cluster and checks that they have converged.

mod discovery;
mod route;
mod unseen;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::DocId;
use sync_daemon::{LinkStatus, MemberStatus, PeerStatus, Status, StuckDocument};
use sync_daemon_engine::status::DEFAULT_LISTED;
use sync_daemon_services::devices::Comparison;

use super::backup::progress::count;
use super::client::Client;
use super::inspect::{describe_dropped, describe_links};
use super::{NOT_CONVERGED, SUCCESS, members, natural};
use crate::output::{self, WriteError, outln};
use discovery::Discovery;
use route::{Route, ask_all};
use unseen::Unseen;

/// With more daemons than this, the table has a row for each instead of a column.
const MAX_COLUMNS: usize = 8;
/// With more daemons than this, the table has only those that differ.
const MAX_ROWS: usize = 50;
/// More documents than this are listed only if some differ, because the lists may have to cross slow lines.
const FEW_DOCUMENTS: usize = 100;

/// A daemon that has answered.
struct Member {
    route: Route,
    status: Status,
}

/// What is known about a cluster.
#[derive(Default)]
struct Survey {
    /// The daemons that have answered.
    members: Vec<Member>,
    /// The addresses of linked daemons that have not.
    unreachable: SortedSet<String>,
    /// The ids of the linked daemons whose status may not be read.
    limited: SortedSet<String>,
    /// The remembered daemons that are linked nowhere, once for each daemon that misses them.
    missing: Vec<Unseen>,
    /// The ids of the daemons whose documents differ from those of the nearest daemon that carries them.
    differing: SortedSet<String>,
    /// The reasons why the cluster does not count as converged.
    problems: Vec<String>,
}

/// Surveys the cluster of the daemon at `client`, prints the verdict, and returns the exit code.
pub(super) async fn check(client: &Client, share_token: bool, json: bool) -> anyhow::Result<u8> {
    let first = Member { route: Route::direct(client.clone()), status: client.status().await? };
    let others = if share_token { client.clone() } else { client.without_token() };
    let list = if json { DEFAULT_LISTED } else { 0 };
    let mut survey = Discovery::new(others.clone(), list).run(first).await;
    survey.check_completeness();
    survey.check_configured_peers(&others).await;
    survey.check_shared_documents().await;
    survey.check_health();
    let mut daemons = Vec::from_iter(survey.statuses().cloned());
    survey.narrow_fleet_members();
    if let Err(error) = survey.check_documents().await {
        survey.problems.push(format!("cannot compare the documents: {error:#}"));
    }
    let converged = survey.problems.is_empty();
    if json {
        daemons.sort_by_cached_key(|status| natural::key(&status.name));
        let missing = Vec::from_iter(survey.missing_members().map(|(member, _)| member));
        output::json(&serde_json::json!({
            "converged": converged,
            "problems": survey.problems,
            "warnings": survey.warnings(),
            "unreachable": survey.unreachable,
            "missing": missing,
            "daemons": daemons,
        }))?;
    } else {
        survey.members.sort_by_cached_key(|member| natural::key(&member.status.name));
        survey.problems.sort_by_cached_key(|problem| natural::key(problem));
        survey.print()?;
    }
    Ok(if converged { SUCCESS } else { NOT_CONVERGED })
}

impl Survey {
    fn statuses(&self) -> impl Iterator<Item = &Status> {
        self.members.iter().map(|member| &member.status)
    }

    fn has_answered(&self, id: &str) -> bool {
        self.statuses().any(|status| status.id == id)
    }

    /// The largest `--cluster-size` of any member, if fewer daemons than that have answered.
    fn unmet_size(&self) -> Option<usize> {
        self.statuses().filter_map(|status| status.cluster_size).max().filter(|size| self.size() < *size)
    }

    fn size(&self) -> usize {
        self.members.len() + self.limited.len()
    }

    fn unseen(&self) -> Vec<Unseen> {
        unseen::find(&Vec::from_iter(self.statuses()), self.limited.is_empty())
    }

    fn check_completeness(&mut self) {
        self.missing = self.unseen();
        self.missing.retain(|unseen| !unseen.member.connected);
        let missing = SortedSet::from_iter(self.missing.iter().map(|unseen| &unseen.member.id)).len();
        if let Some(size) = self.unmet_size() {
            self.problems.push(format!("the cluster size is {size}, but only {} answered", self.size()));
        } else if missing > 0 {
            self.problems.push(format!("the cluster lacks {}", count(missing as u64, "member")));
        }
    }

    /// A configured peer without a connection is a missing daemon, unless its address leads to a member. That
    /// is the case when one link of a ring is down, or when all daemons share one list of peers and so each
    /// lists itself.
    async fn check_configured_peers(&mut self, others: &Client) {
        let is_down =
            |peer: &&PeerStatus| !peer.connected && !peer.id.as_ref().is_some_and(|id| self.has_answered(id));
        let down = self.statuses().flat_map(|status| &status.peers).filter(is_down);
        let urls: SortedSet<&str> = down.map(|peer| peer.url.as_str()).collect();
        let ids =
            ask_all(urls.iter().map(async |url| Some(others.with_address(url).status().await.ok()?.id)))
                .await;
        let ids: SortedMap<&str, Option<String>> = urls.into_iter().zip(ids).collect();
        let is_member = |url: &str| {
            ids.get(url).is_some_and(|id| self.statuses().any(|status| Some(&status.id) == id.as_ref()))
        };
        let mut problems = Vec::new();
        for status in self.statuses() {
            for peer in status.peers.iter().filter(is_down).filter(|peer| !is_member(&peer.url)) {
                problems.push(format!("{}: {peer}", status.name));
            }
            // A connection becomes a link once the other side has introduced itself.
            let linked = status.links.len();
            if status.peers.iter().filter(|peer| peer.connected).count() > linked {
                problems.push(format!("{}: a configured peer has not introduced itself yet", status.name));
            }
        }
        self.problems.extend(problems);
    }

    /// A paired device or a limited link gives no status, so the daemon at the near end compares what they share.
    async fn check_shared_documents(&mut self) {
        let mut asked = Vec::new();
        for member in &self.members {
            if !member.status.devices.is_empty() {
                asked.push((member, None));
            }
            asked.extend(self.limited_links(&member.status).map(|link| (member, Some(link.id.as_str()))));
        }
        let answers = ask_all(asked.iter().map(|(member, peer)| member.route.comparison(*peer))).await;
        let mut problems = Vec::new();
        for ((member, _), answer) in asked.into_iter().zip(answers) {
            let found = match answer {
                Ok(comparison) => self.problems_of(comparison),
                Err(error) => vec![format!("cannot compare the documents that it shares: {error:#}")],
            };
            problems.extend(found.iter().map(|problem| format!("{}: {problem}", member.status.name)));
        }
        self.problems.extend(problems);
    }

    fn limited_links<'a>(&'a self, status: &'a Status) -> impl Iterator<Item = &'a LinkStatus> {
        peer_links(status).filter(move |link| self.limited.contains(&link.id))
    }

    fn problems_of(&self, comparison: Comparison) -> Vec<String> {
        let Comparison { mut problems, mut peers, .. } = comparison;
        peers.retain(|id, _| !self.has_answered(id));
        for name in SortedSet::from_iter(peers.into_values()) {
            problems.push(format!(
                "{name} or a daemon behind it has a link that carries only documents, so some daemons cannot \
                 be compared from here; run this check there"
            ));
        }
        problems
    }

    fn check_health(&mut self) {
        for Member { status, .. } in &self.members {
            let name = &status.name;
            if let Some(failure) = &status.failure {
                self.problems.push(format!("{name}: {failure}"));
            }
            if status.store.starts_with("failed") {
                self.problems.push(format!("{name}: the store has {}", status.store));
            }
            if status.store.starts_with("unavailable") {
                self.problems.push(format!("{name}: the database is {}", status.store));
            }
            if let Some(first) = status.quarantined.first() {
                let count = status.quarantined.len();
                self.problems
                    .push(format!("{name}: damage in quarantine ({count} reported), such as {first}"));
            }
            if let Some(StuckDocument { doc, peer, cause, .. }) = status.stuck.first() {
                let count = status.stuck.len();
                self.problems
                    .push(format!("{name}: {doc} does not sync with {peer} ({count} reported): {cause}"));
            }
        }
    }

    /// A member of a fleet knows only the documents in use. It is compared on those that its linked daemons carry.
    fn narrow_fleet_members(&mut self) {
        let all = Vec::from_iter(self.statuses().cloned());
        for Member { status, .. } in self.members.iter_mut().filter(|member| member.status.fleet.is_some()) {
            let linked = all.iter().filter(|other| daemon_links(status).any(|link| link.id == other.id));
            let shared = linked.flat_map(|other| {
                let prefixes = other.prefixes.iter().chain(&status.prefixes);
                prefixes.filter(|prefix| carries_all_of(other, prefix) && carries_all_of(status, prefix))
            });
            let shared = Vec::from_iter(shared.cloned());
            (status.prefixes, status.names) = (shared, Vec::new());
        }
    }

    /// Checks that daemons which carry the same documents have the same versions of them.
    async fn check_documents(&mut self) -> anyhow::Result<()> {
        let prefixes: SortedSet<&String> = self.statuses().flat_map(|status| &status.prefixes).collect();
        let of_prefixes = ask_all(prefixes.into_iter().map(|prefix| self.differing_in(prefix))).await;
        for differing in of_prefixes {
            self.differing.extend(differing?);
        }
        self.list_documents().await?;
        let differing = self.differing_in_names().await?;
        self.differing.extend(differing);
        if !self.differing.is_empty() {
            self.problems.push("the daemons have different versions of some documents".to_owned());
        }
        Ok(())
    }

    /// Fingerprints cover all documents with a prefix, even if there are too many to list.
    async fn differing_in(&self, prefix: &str) -> anyhow::Result<Vec<String>> {
        let carriers =
            Vec::from_iter(self.members.iter().filter(|member| carries_all_of(&member.status, prefix)));
        let carries_no_more = |status: &Status| {
            status.prefixes == [prefix]
                && status.names.is_empty()
                && status.fleet.is_none()
                && !status.limited
        };
        let is_all = prefix.is_empty() || carriers.iter().all(|member| carries_no_more(&member.status));
        // Daemons that agree on everything agree on each part, so only one of them is asked.
        let mut parts: SortedMap<&String, String> = SortedMap::new();
        let mut fingerprints = Vec::new();
        for Member { route, status } in carriers {
            let part = match parts.get(&status.fingerprint) {
                Some(part) => part.clone(),
                None if is_all => status.fingerprint.clone(),
                None => route.status(prefix, 0).await?.fingerprint,
            };
            parts.insert(&status.fingerprint, part.clone());
            fingerprints.push((status, part));
        }
        Ok(unlike_the_first(&fingerprints))
    }

    /// Fetches the lists of documents, if the table is to show them.
    async fn list_documents(&mut self) -> anyhow::Result<()> {
        let most = if self.differing.is_empty() { FEW_DOCUMENTS } else { DEFAULT_LISTED };
        if self.members.len() > MAX_COLUMNS || self.statuses().any(|status| status.documents > most) {
            return Ok(());
        }
        let unlisted = Vec::from_iter(self.members.iter_mut().filter(|member| !lists_all(&member.status)));
        let answers = ask_all(unlisted.iter().map(|member| member.route.status("", DEFAULT_LISTED))).await;
        for (member, answer) in unlisted.into_iter().zip(answers) {
            member.status.docs = answer?.docs;
        }
        Ok(())
    }

    /// Compares the documents that a daemon carries by name, which no fingerprint of a prefix covers.
    async fn differing_in_names(&self) -> anyhow::Result<Vec<String>> {
        let mut differing = Vec::new();
        for doc in self.statuses().flat_map(|status| &status.names).collect::<SortedSet<_>>() {
            let carriers = Vec::from_iter(self.members.iter().filter(|member| carries(&member.status, doc)));
            let answers = ask_all(carriers.iter().map(|member| fetch_digest(member, doc))).await;
            let mut digests = Vec::new();
            for (member, answer) in carriers.into_iter().zip(answers) {
                digests.push((&member.status, answer?));
            }
            differing.extend(unlike_the_first(&digests));
        }
        Ok(differing)
    }

    /// The names of all documents, unless a daemon has too many to list.
    fn listed_documents(&self) -> Option<SortedSet<&str>> {
        let names = self.statuses().flat_map(|status| &status.docs).map(|doc| doc.name.as_str());
        let compared = names.filter(|doc| self.statuses().any(|status| carries(status, doc)));
        self.statuses().all(lists_all).then(|| compared.collect())
    }

    fn agree_on(&self, doc: &str) -> bool {
        let carriers = self.statuses().filter(|status| carries(status, doc));
        carriers.map(|status| digest(status, doc)).collect::<SortedSet<_>>().len() < 2
    }

    fn print_table(&self) -> Result<(), WriteError> {
        if self.members.len() <= MAX_COLUMNS
            && let Some(docs) = self.listed_documents()
        {
            let names = self.statuses().map(|status| status.name.as_str());
            let header: Vec<&str> = ["document"].into_iter().chain(names).chain(["state", "lag"]).collect();
            return output::table(&header, docs.into_iter().map(|doc| self.row(doc)));
        }
        let mut rows = Vec::new();
        for Status { id, name, documents, fingerprint, .. } in self.statuses() {
            let differs = self.differing.contains(id);
            if differs || self.members.len() <= MAX_ROWS {
                let state = if differs { "differs" } else { "" };
                rows.push(vec![name.clone(), documents.to_string(), fingerprint.clone(), state.to_owned()]);
            }
        }
        if rows.is_empty() {
            return Ok(());
        }
        output::table(&["daemon", "documents", "fingerprint", ""], rows.into_iter())
    }

    /// Says what the verdict does not cover.
    fn print_notes(&self) -> Result<(), WriteError> {
        let with_limits = self.statuses().filter(|status| status.limited).count() as u64;
        if with_limits > 0 {
            outln!("the verdict covers only what access tokens allow for {}", count(with_limits, "daemon"))?;
        }
        let elsewhere = self.unseen().into_iter().filter(|unseen| unseen.member.connected);
        let elsewhere = SortedSet::from_iter(elsewhere.map(|unseen| unseen.member.id)).len() as u64;
        if elsewhere > 0 {
            let has_fleet = self.statuses().any(|status| status.fleet.is_some());
            let whose =
                if has_fleet { "of other daemons in the fleet" } else { "that cannot be asked from here" };
            outln!("the verdict leaves out {} {whose}", count(elsewhere, "member"))?;
        }
        for status in self.statuses() {
            let hidden = self.limited_links(status).count() as u64;
            if hidden > 0 {
                outln!(
                    "{} is linked to {} whose status is not available: the verdict covers the documents that they share",
                    status.name,
                    count(hidden, "daemon")
                )?;
            }
            if status.fleet.is_some() {
                outln!(
                    "{} is in a fleet: only the documents that it shares with linked daemons are compared",
                    status.name
                )?;
            }
            for device in &status.devices {
                outln!(
                    "{} is paired with {}, which the table does not show: the verdict covers the documents that they share",
                    status.name,
                    device.name
                )?;
            }
        }
        Ok(())
    }

    /// What needs the operator's attention, although it does not keep the daemons from converging.
    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        // The members of a mesh share their problems, so each is told once.
        let mut told = SortedSet::new();
        for status in self.statuses() {
            let of_mesh = status.mesh_problems.iter().filter(|problem| told.insert(*problem));
            warnings.extend(of_mesh.map(|problem| format!("warning: {problem}")));
            let copies = status.copies.iter().cloned();
            for warning in copies.chain(describe_dropped(status)).chain(describe_links(status)) {
                warnings.push(format!("warning from {}: {warning}", status.name));
            }
        }
        warnings
    }

    fn print_warnings(&self) -> Result<(), WriteError> {
        for warning in self.warnings() {
            outln!("{warning}")?;
        }
        Ok(())
    }

    /// Each missing member as the daemon that has seen it last describes it, with all reports about it.
    fn missing_members(&self) -> impl Iterator<Item = (&MemberStatus, &[Unseen])> {
        self.missing.chunk_by(|a, b| a.member.id == b.member.id).filter_map(|reports| {
            let latest = reports.iter().max_by_key(|report| report.member.last_seen_ms)?;
            Some((&latest.member, reports))
        })
    }

    fn print_missing(&self) -> Result<(), WriteError> {
        for (member, reports) in self.missing_members() {
            // In a mesh everybody misses it, so only its neighbours are named if there are any.
            let has_neighbour = reports.iter().any(|report| report.member.neighbour);
            let named = reports.iter().filter(|report| report.member.neighbour || !has_neighbour);
            let observers = Vec::from_iter(named.take(MAX_COLUMNS).map(|report| report.observer.as_str()));
            outln!("{}: {}", observers.join(", "), members::describe_missing(member))?;
        }
        if !self.missing.is_empty() {
            outln!("{}", members::RETIRE_HINT)?;
        }
        Ok(())
    }

    fn print(&self) -> Result<(), WriteError> {
        self.print_table()?;
        self.print_notes()?;
        self.print_warnings()?;
        self.print_missing()?;
        for problem in &self.problems {
            outln!("{problem}")?;
        }
        let verdict = if self.problems.is_empty() { "CONVERGED" } else { "NOT CONVERGED" };
        let of_size = self.unmet_size().map(|size| format!(" of {size}")).unwrap_or_default();
        let documents = self.statuses().map(|status| status.documents).max().unwrap_or(0);
        outln!("{verdict}: {}{of_size} daemons, {documents} documents", self.size())
    }

    fn row(&self, doc: &str) -> Vec<String> {
        let events = |status: &Status| status.docs.iter().find(|d| d.name == doc).map_or(0, |d| d.events);
        let events: Vec<u64> = self.statuses().filter(|status| carries(status, doc)).map(events).collect();
        let behind = events.iter().max().unwrap_or(&0) - events.iter().min().unwrap_or(&0);
        let digests = self
            .statuses()
            .map(|status| digest(status, doc).unwrap_or(if carries(status, doc) { "-" } else { "" }));
        let state = if self.agree_on(doc) { "converged" } else { "differ" };
        // A name that was reused has a row for each of its documents.
        let name = doc.replace(DocId::GENERATION_MARK, " #");
        let cells = [name.as_str()].into_iter().chain(digests).chain([state]).map(str::to_owned);
        cells.chain([format!("{behind} events")]).collect()
    }
}

async fn fetch_digest(member: &Member, doc: &str) -> anyhow::Result<Option<String>> {
    if lists_all(&member.status) {
        return Ok(digest(&member.status, doc).map(str::to_owned));
    }
    let part = member.route.status(doc, usize::MAX).await?;
    let digest = digest(&part, doc);
    anyhow::ensure!(digest.is_some() || lists_all(&part), "too many names start with {doc}");
    Ok(digest.map(str::to_owned))
}

/// The ids of the daemons whose value is not that of the first.
fn unlike_the_first<T: PartialEq>(values: &[(&Status, T)]) -> Vec<String> {
    let Some((_, first)) = values.first() else { return Vec::new() };
    values.iter().filter(|(_, value)| value != first).map(|(status, _)| status.id.clone()).collect()
}

fn daemon_links(status: &Status) -> impl Iterator<Item = &LinkStatus> {
    status.links.iter().filter(|link| link.role == "daemon")
}

fn peer_links(status: &Status) -> impl Iterator<Item = &LinkStatus> {
    daemon_links(status).filter(|link| link.device.is_none())
}

fn lists_all(status: &Status) -> bool {
    status.docs.len() >= status.documents
}

fn digest<'a>(status: &'a Status, doc: &str) -> Option<&'a str> {
    status.docs.iter().find(|listed| listed.name == doc).map(|listed| listed.digest.as_str())
}

fn carries(status: &Status, doc: &str) -> bool {
    carries_all_of(status, doc) || status.names.iter().any(|name| name == doc)
}

/// Whether a daemon carries all documents whose names start with `prefix`.
pub(super) fn carries_all_of(status: &Status, prefix: &str) -> bool {
    status.prefixes.iter().any(|own| prefix.starts_with(own))
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use sync_daemon::{Peer, PeerConfig};

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        client: Client,
    }

    /// Daemons with equal versions counted as converged, even if one could not read or save its documents.
    #[tokio::test]
    async fn a_damaged_daemon_is_a_problem() {
        let healthy = Peer::start(PeerConfig::new("n1")).await.unwrap().status().await.unwrap();
        let problems = |damage: fn(&mut Status)| {
            let route = Route::direct(Flags::parse_from(["status"]).client);
            let mut member = Member { route, status: healthy.clone() };
            damage(&mut member.status);
            let mut survey = Survey { members: vec![member], ..Survey::default() };
            survey.check_health();
            survey.problems.join("\n")
        };
        assert_eq!(problems(|_| {}), "");
        assert_eq!(problems(|s| s.store = "failed: no space".into()), "n1: the store has failed: no space");
        assert_eq!(problems(|s| s.failure = Some("lane 1 has panicked".into())), "n1: lane 1 has panicked");
        assert_eq!(
            problems(|s| s.quarantined = vec!["a: wrong checksum".into()]),
            "n1: damage in quarantine (1 reported), such as a: wrong checksum"
        );
    }
}
