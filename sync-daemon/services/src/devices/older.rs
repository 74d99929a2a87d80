//! The connections beside the link to a device of release 0.4.0 or earlier, which answers no questions on the link.
//!
//! Such a device has a control [`Channel`]. One that is too old for that is polled for revocations, if it shares all documents.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::streams::ByteStream;
use sync_daemon_store::backoff::Backoff;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::Devices;
use super::channel::{Channel, Request};
use super::control::{ANSWER_WITHIN, Session};
use super::device::Device;
use super::dialing::{FIRST_PAUSE, open_beside};
use super::hello::{Hello, receive, send};
use crate::auth::Authenticator;
use crate::auth::revocations::{Entry, MAX_BYTES, exchange};

/// Pings find a dead connection, and keep an idle one in the tables of routers.
const PING_EVERY: Duration = Duration::from_secs(30);
/// The longest pause between two attempts to open a control channel.
const LONGEST_CHANNEL_PAUSE: Duration = Duration::from_secs(5);

/// Keeps a control channel open. That is up to the side that has dialed the link, as the other may be unable to.
pub(super) async fn keep_channel(devices: Devices, device: Arc<Device>, address: String) {
    let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_CHANNEL_PAUSE);
    loop {
        let purpose = |hello| Hello { controls: true, ..hello };
        if let Ok(stream) = open_beside(&devices, device.id(), &address, purpose).await {
            let running = run_channel(devices.clone(), Arc::clone(&device), stream);
            let (alive, ended) = oneshot::channel::<()>();
            devices.0.host.tasks.spawn(async move {
                running.await;
                drop(alive);
            });
            let _ = ended.await;
        }
        sleep(backoff.advance()).await;
    }
}

/// Serves a channel until it fails or is replaced. It outlasts its link, because redeeming a ticket restarts the link.
pub(super) fn run_channel(
    devices: Devices,
    device: Arc<Device>,
    stream: impl ByteStream,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (channel, queue) = Channel::new();
        let channel = Arc::new(channel);
        let session = Session::new(devices.clone(), Arc::clone(&device));
        let revocations = devices.0.host.authenticator.revocations();
        let send_list = |entries| send_revocations(&session, &device, &channel, entries);
        let result = tokio::select! {
            biased;
            () = device.hold_channel(&channel) => Ok(()),
            result = channel.run(stream, queue, |request| session.answer(request)) => result,
            error = exchange::push(revocations, send_list) => Err(error),
            result = keep_alive(&session, &channel) => result,
        };
        if let Err(error) = result {
            tracing::debug!(device = %device.id(), %error, "a control channel has ended");
        }
    })
}

async fn send_revocations(
    session: &Session,
    device: &Device,
    channel: &Channel,
    entries: Vec<Entry>,
) -> io::Result<()> {
    session.check_access()?;
    if !device.record().takes_revocations() {
        return Ok(());
    }
    channel.ask(Request::Revocations(entries), ANSWER_WITHIN).await
}

async fn keep_alive(session: &Session, channel: &Channel) -> io::Result<()> {
    loop {
        session.update_relayed().await?;
        sleep(PING_EVERY).await;
        channel.ask::<()>(Request::Ping, ANSWER_WITHIN).await?;
    }
}

/// Polls a device for revocations, each time on a new connection. It never returns.
pub(super) async fn keep_polling(devices: Devices, device: Arc<Device>, address: String) {
    let poll = |poll: exchange::Poll| {
        let opening = open_beside(&devices, device.id(), &address, |hello| Hello { polls: true, ..hello });
        async move {
            let mut stream = opening.await.map_err(|error| error.to_string())?;
            send(&mut stream, &poll).await.map_err(|error| error.to_string())?;
            receive(&mut stream, MAX_BYTES).await.map_err(|error| error.to_string())
        }
    };
    exchange::follow(devices.0.host.authenticator.revocations(), device.status().name, poll).await;
}

pub(super) async fn answer_poll(
    authenticator: Authenticator,
    mut stream: impl ByteStream,
    granted: Granted,
) -> io::Result<()> {
    let poll = receive(&mut stream, MAX_BYTES).await?;
    match exchange::answer(authenticator.revocations(), poll, true, || !granted.has_expired()).await {
        Some(reply) => send(&mut stream, &reply).await,
        None => Ok(()),
    }
}
