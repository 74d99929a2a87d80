//! Keeps a link to one peer: dials it, and reconnects with exponential backoff and jitter.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use sync_daemon_store::backoff::{Backoff, jitter};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::handshake::{Expected, Failure, Handshake};
use super::rotation::{Place, Rotation};
use crate::conn::{self, Pipe};
use crate::event::{Events, TurnedAway};
use crate::lane::{Lanes, WeakLanes};
use crate::members::Daemon;
use crate::net::address::Target;
use crate::net::pulse::{FIRST_SIGN_WITHIN, LATE_SIGN_WITHIN, Pulse, unless};
use crate::status::PeerStatus;
use crate::wire::Wire;
use crate::wire::sockets::Sockets;

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const JITTER: Range<f64> = 0.5..1.5;
const NO_ANSWER: &str = "no answer in time";
const SUSPENDED: &str = "the app is suspended";
const RECONNECTING: &str = "the app is reconnecting";
/// An address that has waited this long for its turn is dialed as if for the first time, because another one has worked.
const FORGET_SILENCE_AFTER: Duration = Duration::from_secs(60);
/// A link that lasted this long counts as stable, so that the next pause is short again.
const STABLE_AFTER: Duration = Duration::from_secs(10);
/// How long a link stays open beside the one that replaces it, which needs that time for its handshake.
const OVERLAP: Duration = Duration::from_secs(1);
/// How many of its round trips are added to that.
const OVERLAP_ROUND_TRIPS: u32 = 4;

/// How often a standby checks whether it has become active.
const STANDBY_PAUSE: Duration = Duration::from_millis(500);

/// What the task of a peer is told to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Order {
    /// Connect now, even if there is a link.
    Connect,
    /// Give up the link and the attempt that is running, because the network may have changed, and connect at once.
    Reconnect,
    /// Like `Reconnect`, because the token was taken away, except that a task which rests goes on resting.
    SignOut,
    /// Give up the link and the attempt, and do not connect until the next order.
    Rest,
    /// Close the link and end.
    Leave,
}

/// The orders to a task, which sees only the latest if several come in a row.
#[derive(Clone, Copy, Debug)]
pub(super) struct Orders {
    latest: Order,
    /// How many orders have given up the link. A later order must not hide one of them.
    breaks: u64,
}

impl Orders {
    pub(super) const FIRST: Orders = Orders { latest: Order::Connect, breaks: 0 };

    /// Adds an order. Returns `false` if that has no effect, because a task that rests does not connect for a new token.
    pub(super) fn add(&mut self, order: Order) -> bool {
        if self.latest == Order::Rest && matches!(order, Order::Connect | Order::SignOut) {
            return false;
        }
        self.latest = order;
        self.breaks += u64::from(matches!(order, Order::Reconnect | Order::SignOut | Order::Rest));
        true
    }
}

/// What the tasks of all dialed peers share.
#[derive(Clone, Debug)]
pub(crate) struct Connector {
    pub(crate) handshake: Handshake,
    pub(crate) longest_pause: Duration,
    /// Weak, so that dialing does not keep a stopped peer alive.
    pub(crate) lanes: WeakLanes,
    pub(crate) events: Events,
    pub(crate) sockets: Sockets,
    /// Whether this daemon is a standby, which dials nobody because it could not store what it receives.
    pub(crate) standby: Option<watch::Receiver<bool>>,
    /// Present if only one of the peers is linked at a time.
    pub(crate) rotation: Option<Rotation>,
    /// Notified when the dialed peers change, or one of them turns out to be this daemon or no longer is.
    pub(crate) changed: Arc<Notify>,
}

impl Connector {
    /// Keeps a link to a peer and its `status` up to date, until the peer is removed or this one stops. With a `place` in
    /// a rotation, it dials only in its turn, which ends when the attempt fails or the link does.
    pub(super) async fn stay_connected(
        self,
        target: Target,
        place: Option<Place>,
        status: watch::Sender<PeerStatus>,
        mut orders: watch::Receiver<Orders>,
    ) {
        let url = target.status().url;
        let mark_own = |is_own| {
            let is_news = status.send_if_modified(|status| status.mark_own(is_own));
            if is_news {
                self.changed.notify_one();
            }
            is_news
        };
        let report = |error: Option<String>| {
            mark_own(false);
            status.send_modify(|status| status.set(error));
        };
        // The tasks of the current link and of the one that it replaces. Each returns its wire.
        let mut tasks = FuturesUnordered::<BoxFuture<'_, Arc<Wire>>>::new();
        let mut current: Option<(Arc<Wire>, Instant)> = None;
        let mut backoff = Backoff::new(FIRST_PAUSE, self.longest_pause);
        let mut next_attempt = Some(Duration::ZERO);
        // A peer that stays down is logged once, not at every attempt.
        let (mut logged, mut last_end) = (None, None);
        let mut was_silent = false;
        let mut seen_breaks = 0;
        while self.running_lanes().is_some() {
            tokio::select! {
                biased; // deterministic, so that simulations are reproducible
                changed = orders.changed() => {
                    let Orders { latest, breaks } = *orders.borrow_and_update();
                    if changed.is_err() || latest == Order::Leave {
                        break;
                    }
                    if std::mem::replace(&mut seen_breaks, breaks) != breaks {
                        let reason = if latest == Order::Rest { SUSPENDED } else { RECONNECTING };
                        if let Some((wire, _)) = current.take() {
                            wire.abandon(reason);
                        }
                        report(Some(reason.to_owned()));
                        was_silent = false;
                    }
                    backoff.reset();
                    next_attempt = (latest != Order::Rest).then_some(Duration::ZERO);
                }
                Some(ended) = tasks.next() => {
                    let Some((_, since)) = current.take_if(|(wire, _)| Arc::ptr_eq(wire, &ended)) else { continue };
                    let (reason, was_stable) = (ended.meter().end(), since.elapsed() > STABLE_AFTER);
                    let is_news = last_end.replace(reason.clone()).as_ref() != Some(&reason);
                    if (is_news || was_stable) && self.running_lanes().is_some() {
                        tracing::warn!(peer = %url, %reason, "lost the link to a peer; will keep trying");
                    }
                    report(Some(reason));
                    place.iter().for_each(Place::give_way);
                    if was_stable {
                        backoff.reset();
                    }
                    next_attempt = Some(jitter(backoff.advance(), JITTER));
                }
                Some(result) = self.connect_after(next_attempt, place.as_ref(), &target, Expected::Configured, &mut was_silent) => match result {
                    Ok(ws) => {
                        let Some(lanes) = self.running_lanes() else { break };
                        let wire = Arc::clone(ws.get_ref().wire());
                        wire.meter().set_url(url.clone());
                        if let Some((old, _)) = current.replace((wire, Instant::now())) {
                            tracing::info!(peer = %url, "connected to a peer with the new access token");
                            tasks.push(retire(old).boxed());
                        }
                        tasks.push(self.serve(ws, lanes).boxed());
                        report(None);
                        (logged, next_attempt) = (None, None);
                    }
                    Err(_) if self.running_lanes().is_none() => break,
                    Err(Failure::Itself) => {
                        if mark_own(true) {
                            tracing::info!(peer = %url, "ignoring a peer, because this is the daemon's own address");
                        }
                        place.iter().for_each(Place::give_way);
                        // Behind a load balancer, the next attempt may reach another daemon.
                        next_attempt = Some(jitter(backoff.advance(), JITTER));
                    }
                    Err(failure) => {
                        let (reason, retry_after) = (failure.to_string(), failure.retry_after());
                        let is_news = logged.replace(reason.clone()).as_ref() != Some(&reason);
                        if is_news && current.is_some() {
                            tracing::warn!(peer = %url, %reason, "cannot connect with the new access token; keeping the old link");
                        } else if is_news {
                            tracing::warn!(peer = %url, %reason, "cannot connect to a peer; will keep trying");
                        }
                        if current.is_none() {
                            report(Some(reason));
                            place.iter().for_each(Place::give_way);
                        }
                        let asked = retry_after.map(|delay| delay.min(self.longest_pause));
                        next_attempt = Some(asked.unwrap_or_else(|| jitter(backoff.advance(), JITTER)));
                    }
                },
            }
        }
        // If this peer is stopping instead, its lanes close the link after their last edits.
        if let Some((wire, _)) = current.filter(|_| orders.borrow().latest == Order::Leave) {
            wire.leave(CloseCode::Normal, "this peer is no longer dialed");
        }
        while tasks.next().await.is_some() {}
    }

    /// Dials a member of the mesh once, and serves the link until it ends. The link gets no URL, so it counts as no
    /// configured peer.
    pub(super) async fn link_once(
        &self,
        target: &Target,
        member: &Daemon,
        mut is_patient: bool,
        opened: impl FnOnce(Arc<Wire>),
    ) -> Result<(), Failure> {
        let expected = Expected::Member(member);
        let attempt = self.connect_after(Some(Duration::ZERO), None, target, expected, &mut is_patient).await;
        let Some((ws, lanes)) = attempt.zip(self.running_lanes()) else { return Ok(()) };
        let ws = ws?;
        opened(Arc::clone(ws.get_ref().wire()));
        self.serve(ws, lanes).await;
        Ok(())
    }

    fn running_lanes(&self) -> Option<Lanes> {
        self.lanes.upgrade().filter(|lanes| !lanes.is_stopped() && !self.sockets.are_closed())
    }

    /// Makes one attempt after a pause. Returns `None` at once if there is no pause, as none is due.
    ///
    /// A silent address is given up soon, so that an app fails over. It may only be far away, so its next attempt is longer.
    async fn connect_after(
        &self,
        pause: Option<Duration>,
        place: Option<&Place>,
        target: &Target,
        expected: Expected<'_>,
        was_silent: &mut bool,
    ) -> Option<Result<WebSocketStream<Pipe>, Failure>> {
        if !pause?.is_zero() {
            tokio::time::sleep(pause?).await;
        }
        if let Some(place) = place {
            let since = Instant::now();
            place.wait_for_turn().await;
            *was_silent &= since.elapsed() < FORGET_SILENCE_AFTER;
        }
        if self.running_lanes().is_none() {
            return Some(Err(Failure::Other("this peer is stopping".to_owned(), None)));
        }
        if self.standby.as_ref().is_some_and(|standby| *standby.borrow()) {
            return Some(Err(Failure::Other("this daemon is a standby".to_owned(), Some(STANDBY_PAUSE))));
        }
        let pulse = Pulse::default();
        let mut handshake = self.handshake.clone();
        handshake.dialer = handshake.dialer.watched_by(&pulse);
        let first = if *was_silent { LATE_SIGN_WITHIN } else { FIRST_SIGN_WITHIN };
        let result = unless(pulse.stalled_handshake(first), handshake.connect(target, expected)).await;
        *was_silent = result.is_none();
        if let Some(Err(failure @ (Failure::Refused(reason) | Failure::Unauthorized(reason)))) = &result {
            let needs_token = matches!(failure, Failure::Unauthorized(_));
            self.events.send_turned_away(target.url(), TurnedAway { reason: reason.clone(), needs_token });
        }
        Some(result.unwrap_or_else(|| Err(Failure::Other(NO_ANSWER.to_owned(), None))))
    }

    async fn serve(&self, ws: WebSocketStream<Pipe>, lanes: Lanes) -> Arc<Wire> {
        let wire = Arc::clone(ws.get_ref().wire());
        let _open = self.sockets.register(&wire);
        conn::serve(ws, true, None, lanes).await;
        wire
    }
}

/// Closes a link that another one has replaced.
async fn retire(wire: Arc<Wire>) -> Arc<Wire> {
    tokio::time::sleep(OVERLAP + wire.round_trip() * OVERLAP_ROUND_TRIPS).await;
    wire.leave(CloseCode::Normal, "another link has replaced this one");
    wire
}
