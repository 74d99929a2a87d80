//! Exchanges addresses with members of release 0.5.0, which keep no table. They ask and answer in the same way as others.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Driver;
use super::exchange::{GATHER, Link, check_asker, wait_for_news};
use crate::members::{Author, Directory, Offer, Standing};
use crate::neighbours::{AskError, Neighbour, Topic};

pub(super) const MESH: Topic<Question, Answer> = Topic::new("mesh");

#[derive(Serialize, Deserialize)]
pub(super) struct Question {
    cluster: Option<String>,
    /// With this hash of its offers, a member of 0.5.0 saves itself an answer that it knows. It is only a hint.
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

#[derive(Serialize, Deserialize)]
struct Offers {
    cluster: Option<String>,
    members: Vec<Offer>,
}

pub(super) async fn answer(
    driver: Arc<Driver>,
    from: Neighbour,
    question: Question,
) -> Result<Answer, String> {
    let Question { cluster, after, .. } = question;
    check_asker(&driver, &from, cluster.as_deref())?;
    let news = |directory: &Directory| {
        let offers = directory.offers_since(after.unwrap_or(0), from.link());
        (after.is_none() || !offers.is_empty()).then_some(offers)
    };
    let (members, cursor) = wait_for_news(&driver, news).await;
    Ok(Answer {
        offers: Offers { cluster, members },
        cursor,
        requires_tokens: driver.requires_tokens(),
        vouches: !from.is_dialed() && from.is_fully_trusted(),
    })
}

/// Returns without an error if the neighbour turns out to be no member.
pub(super) async fn learn(link: &mut Link<'_>) -> Result<(), AskError> {
    let Link { driver, neighbour, .. } = *link;
    let question = |after| Question { cluster: driver.cluster().map(str::to_owned), fingerprint: 0, after };
    let first = neighbour.ask(MESH, &question(None)).await?;
    if driver.requires_tokens() && !first.requires_tokens {
        return Ok(());
    }
    let standing = Standing { is_trusted: first.vouches, user: None };
    link.admit(Author::ThisDaemon, standing, |directory| directory.merge_offers(first.offers.members));
    let mut cursor = first.cursor;
    loop {
        tokio::time::sleep(GATHER).await;
        let answer = neighbour.ask(MESH, &question(Some(cursor))).await?;
        driver.members.change(|directory| directory.merge_offers(answer.offers.members));
        cursor = answer.cursor;
    }
}
