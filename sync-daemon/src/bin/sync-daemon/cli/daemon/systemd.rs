//! Tells systemd what the daemon is doing. Without `NOTIFY_SOCKET`, and on Windows, this does nothing.

use std::time::Duration;

use sync_daemon::Peer;

#[derive(Clone, Copy, Debug)]
pub(super) enum State {
    /// The daemon has started, or has finished a reload.
    Ready,
    /// A reload has failed, and the daemon continues as it was.
    ReloadFailed,
    Reloading,
    Stopping,
    /// The answer to the watchdog.
    Alive,
}

#[cfg(unix)]
pub(super) fn notify(state: State) {
    use sd_notify::{NotifyState, notify};

    let sent = match state {
        State::Ready => notify(&[NotifyState::Ready, NotifyState::Status("Serving")]),
        State::ReloadFailed => {
            notify(&[NotifyState::Ready, NotifyState::Status("Serving; the last reload failed, see the log")])
        }
        State::Reloading => {
            NotifyState::monotonic_usec_now().and_then(|now| notify(&[NotifyState::Reloading, now]))
        }
        State::Stopping => notify(&[NotifyState::Stopping, NotifyState::Status("Stopping")]),
        State::Alive => notify(&[NotifyState::Watchdog]),
    };
    if let Err(error) = sent {
        tracing::warn!(%error, "cannot notify systemd");
    }
}

#[cfg(not(unix))]
pub(super) fn notify(_: State) {}

/// Answers the watchdog, if there is one, for as long as the peer is alive.
pub(super) async fn feed_watchdog(peer: Peer) {
    let Some(timeout) = watchdog_timeout() else { return };
    while peer.is_alive().await {
        notify(State::Alive);
        tokio::time::sleep(timeout / 3).await;
    }
}

fn watchdog_timeout() -> Option<Duration> {
    #[cfg(unix)]
    return sd_notify::watchdog_enabled().filter(|timeout| !timeout.is_zero());
    #[cfg(not(unix))]
    None
}
