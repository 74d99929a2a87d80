//! Members get the table from the neighbours that they trust. Each keeps one question open, which is answered when
//! there is news.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::mesh::Origin;
use serde::{Deserialize, Serialize};
use sync_daemon_store::platform::wall_clock_ms;

use super::{Driver, NOT_NEEDED, lock};
use crate::members::{Attendance, Author, Directory, Entries, Standing, author_of_row};
use crate::neighbours::{AskError, Neighbour, Topic};

pub(super) const MEMBERS: Topic<Question, Answer> = Topic::new("members");
/// The pause between two questions, so that changes that come together share an answer.
const GATHER: Duration = Duration::from_millis(250);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Question {
    /// The first question on a link, which is answered at once.
    First { cluster: Option<String>, requires_tokens: bool, digest: Vec<u32>, is_learned: bool },
    /// This waits for news since the cursor of the previous answer.
    Next { cluster: Option<String>, after: u64 },
}

#[derive(Serialize, Deserialize)]
pub(super) struct Answer {
    entries: Entries,
    cursor: u64,
    /// Only the first answer has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    welcome: Option<Welcome>,
}

#[derive(Serialize, Deserialize)]
struct Welcome {
    requires_tokens: bool,
    /// Whether the asker's entries are taken, and the user that its token names.
    is_trusted: bool,
    user: Option<String>,
    /// Only for an asker whose entries are not taken, so that it can find those that nobody else has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    digest: Vec<u32>,
}

pub(super) async fn answer(
    driver: Arc<Driver>,
    from: Neighbour,
    question: Question,
) -> Result<Answer, String> {
    let (Question::First { cluster, .. } | Question::Next { cluster, .. }) = &question;
    check_asker(&driver, &from, cluster.as_deref())?;
    match question {
        Question::First { requires_tokens, digest, is_learned, .. } => {
            if is_learned {
                driver.note_learned_link(&from);
            } else if !from.is_dialed() {
                driver.change(|mesh| mesh.handle_seed_link(from.link()));
            }
            let mut welcome = Welcome {
                requires_tokens: driver.requires_tokens(),
                is_trusted: is_trusted(&driver, &from) && (requires_tokens || !driver.requires_tokens()),
                user: from.granted().subject().map(ToString::to_string),
                digest: Vec::new(),
            };
            let (entries, cursor) = driver.members.read(|directory| {
                if !welcome.is_trusted {
                    welcome.digest = directory.digest_like(&digest);
                }
                (directory.differing(&digest), directory.cursor())
            });
            Ok(Answer { entries, cursor, welcome: Some(welcome) })
        }
        Question::Next { after, .. } => {
            let (entries, cursor) = wait_for_news(&driver, &from, after).await;
            Ok(Answer { entries, cursor, welcome: None })
        }
    }
}

fn check_asker(driver: &Driver, from: &Neighbour, cluster: Option<&str>) -> Result<(), String> {
    if from.granted().has_expired() {
        return Err("the permissions of this link have ended".to_owned());
    }
    if from.device().is_some() || cluster != driver.cluster() {
        return Err("a mesh includes only daemons with the same cluster name".to_owned());
    }
    Ok(())
}

/// Waits until the table has news for a neighbour since its cursor, and returns them with the table's cursor.
async fn wait_for_news(driver: &Driver, asker: &Neighbour, after: u64) -> (Entries, u64) {
    let mut changes = driver.members.changes();
    loop {
        let (entries, cursor) = driver.members.read(|it| (it.since(after, asker.link()), it.cursor()));
        if !entries.is_empty() {
            return (entries, cursor);
        }
        // The driver holds the sender, so the channel cannot close.
        let _ = changes.changed().await;
    }
}

/// Tells the mesh and the table about a link, and learns from it. This is dropped when the link ends.
pub(super) async fn follow(driver: Arc<Driver>, neighbour: Neighbour) {
    if neighbour.device().is_some() {
        return;
    }
    let mut link = Link::new(&driver, &neighbour);
    if link.has_moved() {
        return neighbour.disconnect(NOT_NEEDED);
    }
    if is_trusted(&driver, &neighbour)
        && let Err(error @ (AskError::Bare | AskError::Refused(_))) = learn(&mut link).await
        && let Some(peer) = neighbour.url()
    {
        tracing::warn!(peer, %error, "cannot learn addresses from a peer; it needs --mesh too");
    }
    if link.origin == Origin::Learned {
        return neighbour.disconnect(NOT_NEEDED);
    }
    if link.attendance.is_none() {
        link.attendance = Some(driver.members.attend(&neighbour, author_of_row(&neighbour), |_| {}));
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

/// Returns without an error if the neighbour turns out to be no member.
async fn learn(link: &mut Link<'_>) -> Result<(), AskError> {
    let Link { driver, neighbour, .. } = *link;
    let cluster = driver.cluster().map(str::to_owned);
    let digest = driver.members.read(Directory::digest);
    let question = Question::First {
        cluster: cluster.clone(),
        requires_tokens: driver.requires_tokens(),
        digest: digest.clone(),
        is_learned: link.origin == Origin::Learned,
    };
    let Answer { entries, mut cursor, welcome } = neighbour.ask(MEMBERS, &question).await?;
    let Some(welcome) = welcome.filter(|it| it.requires_tokens || !driver.requires_tokens()) else {
        return Ok(());
    };

    let source = Some(neighbour.link());
    let standing = Standing { is_trusted: welcome.is_trusted, user: welcome.user };
    let unknown = driver.members.read(|directory| directory.lacked_by(&digest, &welcome.digest, &entries));
    link.admit(standing, |directory| directory.merge(wall_clock_ms(), entries, source));
    if neighbour.is_dialed() && !unknown.is_empty() {
        driver.members.change(|directory| directory.drop_unknown(wall_clock_ms(), &unknown));
    }
    loop {
        tokio::time::sleep(GATHER).await;
        let answer =
            neighbour.ask(MEMBERS, &Question::Next { cluster: cluster.clone(), after: cursor }).await?;
        driver.members.change(|directory| directory.merge(wall_clock_ms(), answer.entries, source));
        cursor = answer.cursor;
    }
}

/// A link as the mesh and the table know it. They learn of its end when this is dropped.
struct Link<'a> {
    driver: &'a Driver,
    neighbour: &'a Neighbour,
    /// The learned address that has led to it.
    learned_as: Option<String>,
    origin: Origin,
    attendance: Option<Attendance>,
}

impl<'a> Link<'a> {
    fn new(driver: &'a Driver, neighbour: &'a Neighbour) -> Self {
        let learned_as = driver.learned_as(neighbour);
        let origin = match learned_as {
            Some(_) => Origin::Learned,
            None if neighbour.url().is_some() => Origin::Seed,
            None => Origin::Incoming,
        };
        if origin == Origin::Learned {
            driver.note_learned_link(neighbour);
        }
        driver.change(|mesh| mesh.handle_link_up(neighbour.link(), None, origin));
        Link { driver, neighbour, learned_as, origin, attendance: None }
    }

    /// A daemon that has another address now has other places on the rings too.
    fn has_moved(&self) -> bool {
        self.learned_as.as_ref().is_some_and(|address| *address != self.neighbour.peer().address)
    }

    /// Counts the neighbour as a member of the mesh. `learn` takes its first answer.
    fn admit(&mut self, standing: Standing, learn: impl FnOnce(&mut Directory)) {
        let Link { driver, neighbour, origin, .. } = *self;
        // The other side has seen this daemon's token only if this one has dialed it.
        let standing = neighbour.is_dialed().then_some(standing);
        driver.change(|mesh| {
            mesh.handle_link_up(neighbour.link(), Some(neighbour.peer().address.clone()), origin);
            if let Some(standing) = &standing {
                mesh.set_accepted(standing.is_trusted || !driver.requires_tokens());
            }
        });
        self.attendance = Some(driver.members.attend(neighbour, Author::Itself, |directory| {
            if let Some(standing) = standing {
                directory.set_standing(standing);
            }
            learn(directory);
        }));
    }
}

impl Drop for Link<'_> {
    fn drop(&mut self) {
        lock(&self.driver.duties).handle_link_down(self.neighbour);
        self.driver.change(|mesh| mesh.handle_link_down(self.neighbour.link()));
    }
}
