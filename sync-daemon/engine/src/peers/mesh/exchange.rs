//! Members learn addresses from the neighbours that they trust. Each keeps one question open, which is answered when
//! there is news.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::internal::mesh::Origin;
use serde::{Deserialize, Serialize};

use super::offers::Offers;
use super::{Driver, NOT_NEEDED};
use crate::neighbours::{AskError, Neighbour, Topic};

pub(super) const MESH: Topic<Question, Answer> = Topic::new("mesh");
/// The pause between two questions, so that members that join together share an answer.
const GATHER: Duration = Duration::from_millis(100);

#[derive(Serialize, Deserialize)]
pub(super) struct Question {
    cluster: Option<String>,
    fingerprint: u64,
    /// The cursor of the previous answer. Without one, the answer does not wait for news.
    after: Option<u64>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Answer {
    offers: Offers,
    cursor: u64,
    requires_tokens: bool,
    /// Whether the asker has dialed, and was granted everything.
    vouches: bool,
}

pub(super) async fn answer(
    driver: Arc<Driver>,
    from: Neighbour,
    question: Question,
) -> Result<Answer, String> {
    if from.device().is_some() || question.cluster.as_deref() != driver.cluster() {
        return Err("a mesh includes only daemons with the same cluster name".to_owned());
    }
    let mut cursors = driver.cursor.subscribe();
    // The driver holds the sender, so the channel cannot close.
    let _ = cursors.wait_for(|cursor| Some(*cursor) > question.after).await;
    let mesh = driver.mesh();
    let directory = mesh.directory();
    let has_all = directory.fingerprint() == question.fingerprint;
    let after = if has_all { directory.cursor() } else { question.after.unwrap_or(0) };
    Ok(Answer {
        offers: Offers::since(after, directory, driver.cluster()),
        cursor: directory.cursor(),
        requires_tokens: driver.requires_tokens(),
        vouches: !from.is_dialed() && from.is_fully_trusted(),
    })
}

/// Tells the mesh about a link, and learns from it. This is dropped when the link ends.
pub(super) async fn follow(driver: Arc<Driver>, neighbour: Neighbour) {
    if neighbour.device().is_some() {
        return;
    }
    let _link = Linked { driver: &driver, neighbour: &neighbour };
    let learned_as = driver.learned_as(&neighbour);
    let origin = match learned_as {
        Some(_) => Origin::Learned,
        None if neighbour.url().is_some() => Origin::Seed,
        None => Origin::Incoming,
    };
    driver.change(|mesh| mesh.handle_link_up(neighbour.link(), None, origin));
    // A daemon that has another address now has other places on the rings too.
    let has_moved = learned_as.is_some_and(|address| address != neighbour.peer().address);
    if !has_moved && is_trusted(&driver, &neighbour) {
        let result = learn(&driver, &neighbour, origin).await;
        if let Err(error @ (AskError::Outdated | AskError::Refused(_))) = result
            && let Some(peer) = neighbour.url()
        {
            tracing::warn!(peer, %error, "cannot learn addresses from a peer; it needs --mesh too");
        }
    }
    if origin == Origin::Learned {
        neighbour.disconnect(NOT_NEEDED);
    }
    neighbour.ended().await;
}

fn is_trusted(driver: &Driver, neighbour: &Neighbour) -> bool {
    if !neighbour.is_fully_trusted() {
        return false;
    }
    if !neighbour.is_dialed() {
        // Anybody can dial an open daemon, and must not be able to say where its token goes.
        return driver.requires_tokens() || driver.peers.dialer().token().is_none();
    }
    let mut open = driver.peers.targets().into_iter().filter(|target| target.allows_open());
    !open.any(|target| neighbour.url() == Some(target.status().url.as_str()))
}

async fn learn(driver: &Driver, neighbour: &Neighbour, origin: Origin) -> Result<(), AskError> {
    let mut after = None;
    loop {
        let fingerprint = driver.mesh().directory().fingerprint();
        let question = Question { cluster: driver.cluster().map(str::to_owned), fingerprint, after };
        let answer = neighbour.ask(MESH, &question).await?;
        if driver.requires_tokens() && !answer.requires_tokens {
            return Ok(());
        }
        if after.is_none() {
            let member = Some(neighbour.peer().address.clone());
            driver.change(|mesh| mesh.handle_link_up(neighbour.link(), member, origin));
            if answer.vouches {
                driver.begin_offering();
            }
        }
        driver.learn(answer.offers);
        after = Some(answer.cursor);
        tokio::time::sleep(GATHER).await;
    }
}

/// Reports the end of a link when it is dropped.
struct Linked<'a> {
    driver: &'a Driver,
    neighbour: &'a Neighbour,
}

impl Drop for Linked<'_> {
    fn drop(&mut self) {
        self.driver.change(|mesh| mesh.handle_link_down(self.neighbour.link()));
    }
}
