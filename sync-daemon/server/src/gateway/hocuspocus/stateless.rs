//! Stateless messages: texts that a Hocuspocus client and the app's backend exchange through the [`Hub`].

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use crdt::codec::{DecodeError, Reader, Writer};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sync_daemon_engine::quota::Allowance;
use sync_daemon_store::throttle::warn_throttled;

use crate::gateway::hub::{Hub, Inbox, Membership};
use crate::gateway::yjs::Way;

/// The type of a stateless message.
pub(super) const STATELESS: u8 = 5;

/// Passes a client's stateless messages about one document on to the backends.
pub(super) struct Sender {
    hub: Arc<Hub>,
    membership: Membership,
    allowance: Arc<Allowance>,
    /// The message on its way. It is kept here, so that waiting for it can be cancelled.
    sending: Option<BoxFuture<'static, ()>>,
}

impl Sender {
    pub(super) fn new(hub: Arc<Hub>, membership: Membership, allowance: Arc<Allowance>) -> Self {
        Sender { hub, membership, allowance, sending: None }
    }

    /// Takes a message, which counts as an edit of the subject. The next [`flush`](Self::flush) sends it.
    pub(super) fn take(&mut self, message: Bytes, subject: Option<&Arc<str>>) {
        let (hub, doc) = (Arc::clone(&self.hub), self.membership.doc().clone());
        let connection = self.membership.connection();
        self.allowance.count_edits(subject, &doc, 1);
        // The protocol can refuse only the whole document, which would also stop the client's edits.
        let send = async move {
            let payload = match payload_of(&message) {
                Ok(payload) => payload,
                Err(error) => {
                    warn_throttled!(%doc, %error, "dropped a client's stateless message that is malformed");
                    return;
                }
            };
            if let Err(error) = hub.send_to_backends(&doc, connection, payload).await {
                warn_throttled!(%doc, %error, "dropped a client's stateless message");
            }
        };
        self.sending = Some(send.boxed());
    }

    /// Sends the message that was taken last. Cancel safe.
    pub(super) async fn flush(&mut self) {
        if let Some(sending) = &mut self.sending {
            sending.await;
            self.sending = None;
        }
    }
}

fn payload_of(message: &[u8]) -> Result<&str, DecodeError> {
    let mut reader = Reader::new(message, &[]);
    reader.u8()?;
    reader.str()
}

/// Sends the messages of backends to a client, until this is dropped.
pub(super) async fn deliver(mut inbox: Inbox<Arc<str>>, way: Way) -> Infallible {
    while let Some(payload) = inbox.next().await {
        let mut message = Writer::new();
        message.u8(STATELESS);
        message.str(&payload);
        way.send(&message.into_body()).await;
    }
    std::future::pending().await
}
