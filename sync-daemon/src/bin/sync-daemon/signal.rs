//! The signals and console events that ask the process to shut down.

use std::io;

/// Waits for SIGINT (Ctrl-C) or SIGTERM.
#[cfg(unix)]
pub(crate) async fn shutdown() -> io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}

/// Waits for Ctrl-C, Ctrl-Break, the closing of the console window, or a system shutdown.
///
/// After the last two, Windows ends the process within a few seconds even if it is still shutting down. That
/// is no worse than a crash: acknowledged writes are already on disk.
#[cfg(windows)]
pub(crate) async fn shutdown() -> io::Result<()> {
    use tokio::signal::windows::{ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown};

    let mut on_c = ctrl_c()?;
    let mut on_break = ctrl_break()?;
    let mut on_close = ctrl_close()?;
    let mut on_shutdown = ctrl_shutdown()?;
    tokio::select! {
        _ = on_c.recv() => {}
        _ = on_break.recv() => {}
        _ = on_close.recv() => {}
        _ = on_shutdown.recv() => {}
    }
    Ok(())
}
