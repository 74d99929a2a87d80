//! [`Listener`]: calls a window when it has something new to show.

use tokio::task::AbortHandle;

use super::Handle;
use crate::options::Content;

/// Keeps the callback of [`Handle::on_change`] subscribed, until it is dropped.
#[derive(Debug)]
#[must_use = "the callback is unsubscribed when this is dropped"]
pub struct Listener(AbortHandle);

impl Drop for Listener {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl<T: Content> Handle<T> {
    /// Calls `repaint` after the content, the status or the presence of others has changed, until the client stops. Changes that
    /// follow each other closely may share one call.
    ///
    /// The callback runs on a task of the client, so it should only wake the window. It may use the handle.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// let (wake, woken) = std::sync::mpsc::channel();
    /// let _listener = note.on_change(move || _ = wake.send(()));
    /// note.now().update(|note| Ok(note.title = "Trip".into()))?;
    /// woken.recv()?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn on_change(&self, mut repaint: impl FnMut() + Send + 'static) -> Listener {
        let (mut content, mut status, mut peers) = (self.watch(), self.watch_status(), self.watch_peers());
        let listen = async move {
            loop {
                // A channel that has ended is passed over, so that the last change of another is still reported.
                tokio::select! {
                    biased;
                    Ok(()) = content.changed() => {}
                    Ok(()) = status.changed() => {}
                    Ok(()) = peers.changed() => {}
                    else => return,
                }
                status.mark_unchanged();
                peers.mark_unchanged();
                repaint();
            }
        };
        Listener(self.binding().documents().spawn(listen))
    }
}
