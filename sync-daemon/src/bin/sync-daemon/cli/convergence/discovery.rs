//! [`Discovery`]: follows the links from one daemon to all others.

use anyhow::anyhow;
use crdt::internal::sorted::{SortedMap, SortedSet};
use hyper::StatusCode;
use sync_daemon::LinkStatus;

use super::route::{Route, ask_all};
use super::{Member, Survey, peer_links};
use crate::cli::client::{Client, Refused, Unreachable};

const PROXY_HINT: &str = "; a daemon behind a proxy or NAT needs --public-url";
/// Through how many of its neighbours a daemon is asked before the check gives up on it.
const MAX_ATTEMPTS: usize = 3;

pub(super) struct Discovery {
    /// The client for the daemons that cannot be asked through a link.
    others: Client,
    /// How many documents each daemon lists.
    list: usize,
}

/// Why a linked daemon has not given its status.
enum Failure {
    /// The rights allow only a comparison of the shared documents.
    Limited,
    Problem(String),
}

impl Discovery {
    pub(super) fn new(others: Client, list: usize) -> Self {
        Discovery { others, list }
    }

    /// Asks the neighbours of `first`, their neighbours, and so on.
    pub(super) async fn run(&self, first: Member) -> Survey {
        let mut survey = Survey::default();
        let mut answered = SortedSet::from([first.status.id.clone()]);
        let mut ways: SortedMap<String, Vec<(Route, LinkStatus)>> = SortedMap::new();
        let mut failures: SortedMap<String, Vec<(String, Failure)>> = SortedMap::new();
        let mut found = vec![first];
        loop {
            for member in &found {
                for link in peer_links(&member.status) {
                    let way = (member.route.to(&link.id), link.clone());
                    ways.entry(link.id.clone()).or_default().push(way);
                }
            }
            survey.members.append(&mut found);
            ways.retain(|id, _| !answered.contains(id));
            let attempts = |id: &String| failures.get(id).map_or(0, Vec::len);
            let next = ways.iter().filter_map(|(id, ways)| ways.iter().take(MAX_ATTEMPTS).nth(attempts(id)));
            let next = Vec::from_iter(next);
            if next.is_empty() {
                break;
            }
            let answers = ask_all(next.iter().map(|(route, link)| self.ask(route, link))).await;
            for ((_, link), answer) in next.into_iter().zip(answers) {
                match answer {
                    Ok(member) => {
                        answered.insert(link.id.clone());
                        failures.remove(&link.id);
                        found.push(member);
                    }
                    Err(failure) => {
                        failures.entry(link.id.clone()).or_default().push((link.address.clone(), failure));
                    }
                }
            }
        }
        for (id, mut failures) in failures {
            if let Some((address, Failure::Problem(problem))) = failures.pop() {
                survey.problems.push(problem);
                survey.unreachable.extend(Some(address).filter(|address| !address.is_empty()));
            } else {
                survey.limited.insert(id);
            }
        }
        survey
    }

    async fn ask(&self, route: &Route, link: &LinkStatus) -> Result<Member, Failure> {
        if link.bare {
            return self.dial(link).await.map_err(Failure::Problem);
        }
        let error = match route.status("", self.list).await {
            Ok(status) if status.id == link.id => return Ok(Member { route: route.clone(), status }),
            Ok(status) => anyhow!("another daemon, {}, has answered", status.name),
            Err(error) => error,
        };
        match error.downcast_ref().map(Refused::status) {
            // The user's own token may allow more than the link does.
            Some(StatusCode::CONFLICT | StatusCode::FORBIDDEN) if self.others.has_token() => {
                self.dial(link).await.map_err(|_| Failure::Limited)
            }
            Some(StatusCode::CONFLICT) => Err(Failure::Limited),
            Some(StatusCode::FORBIDDEN) => {
                let hint = "with an admin token, the check asks it through its link";
                self.dial(link).await.map_err(|problem| Failure::Problem(format!("{problem}; {hint}")))
            }
            _ => Err(Failure::Problem(format!(
                "cannot ask {} through its link: {}",
                link.name,
                error.root_cause()
            ))),
        }
    }

    /// Asks a daemon at its own address. The error describes the problem.
    async fn dial(&self, link: &LinkStatus) -> Result<Member, String> {
        let LinkStatus { name, address, .. } = link;
        if address.is_empty() {
            return Err(format!("cannot ask {name}: it does not listen on any address"));
        }
        let route = Route::direct(self.others.with_address(address));
        let why = match route.status("", self.list).await {
            Ok(status) if status.id == link.id => return Ok(Member { route, status }),
            // From here, an address may lead elsewhere: to this machine, or to a proxy.
            Ok(status) => format!("another daemon, {}, answers at that address{PROXY_HINT}", status.name),
            Err(error)
                if error.downcast_ref().is_some_and(Refused::is_unauthorized) && !self.others.has_token() =>
            {
                "it requires an access token, which is sent to other daemons only with --share-token"
                    .to_owned()
            }
            Err(error) if error.is::<Unreachable>() => format!("{}{PROXY_HINT}", error.root_cause()),
            Err(error) => error.root_cause().to_string(),
        };
        Err(format!("cannot reach {address} ({name}): {why}"))
    }
}
