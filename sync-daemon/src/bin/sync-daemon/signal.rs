//! The signals and console events that ask the process to shut down or to reload its configuration.

use std::io;

#[cfg(unix)]
use tokio::signal::unix::{Signal, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows;

/// Waits for a request to shut down.
pub(crate) async fn shutdown() -> io::Result<()> {
    Shutdown::listen()?.recv().await;
    Ok(())
}

/// Receives SIGINT (Ctrl-C) and SIGTERM. A signal that arrives while nobody waits is kept.
#[cfg(unix)]
#[derive(Debug)]
pub(crate) struct Shutdown(Signal, Signal);

#[cfg(unix)]
impl Shutdown {
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Shutdown(signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?))
    }

    pub(crate) async fn recv(&mut self) {
        tokio::select! {
            _ = self.0.recv() => {}
            _ = self.1.recv() => {}
        }
    }
}

/// Receives Ctrl-C, Ctrl-Break, the closing of the console window, and a system shutdown.
///
/// After the last two, Windows ends the process within a few seconds even if it is still shutting down. That
/// is no worse than a crash: acknowledged writes are already on disk.
#[cfg(windows)]
#[derive(Debug)]
pub(crate) struct Shutdown(windows::CtrlC, windows::CtrlBreak, windows::CtrlClose, windows::CtrlShutdown);

#[cfg(windows)]
impl Shutdown {
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Shutdown(
            windows::ctrl_c()?,
            windows::ctrl_break()?,
            windows::ctrl_close()?,
            windows::ctrl_shutdown()?,
        ))
    }

    pub(crate) async fn recv(&mut self) {
        tokio::select! {
            _ = self.0.recv() => {}
            _ = self.1.recv() => {}
            _ = self.2.recv() => {}
            _ = self.3.recv() => {}
        }
    }
}

/// Receives SIGHUP, which then no longer ends the process. Windows has no such signal.
#[derive(Debug)]
pub(crate) struct Hangup {
    #[cfg(unix)]
    signal: Signal,
}

impl Hangup {
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Hangup {
            #[cfg(unix)]
            signal: signal(SignalKind::hangup())?,
        })
    }

    pub(crate) async fn recv(&mut self) {
        #[cfg(unix)]
        if self.signal.recv().await.is_some() {
            return;
        }
        std::future::pending().await
    }
}
