//! What a daemon asks and answers on the link to a device.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use crdt::sync::Interest;
use serde_json::{Value, to_value};
use sync_daemon_engine::neighbours::Neighbour;

use super::device::Device;
use super::hello::{Hello, Reply};
use super::key::DeviceId;
use super::request::{REQUEST, Request};
use super::sharing::{documents, patterns};
use super::{Devices, admission};

/// An answer may wait behind a long list of revocations.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Serves the links of all devices, until the peer stops.
pub(super) fn spawn(devices: &Devices) {
    let host = &devices.0.host;
    let neighbours = host.documents.lanes().neighbours();
    let answering = devices.clone();
    neighbours.answer(REQUEST, move |from, request| {
        let session = Session::on_link(&answering, &from);
        async move {
            let Some(session) = session else { return Err("the devices are not paired".to_owned()) };
            session.answer(request).await.map_err(|error| error.to_string())
        }
    });
    let following = devices.clone();
    host.tasks.spawn(neighbours.for_each(move |neighbour| {
        let session = Session::on_link(&following, &neighbour);
        async move {
            if let Some(session) = session {
                tokio::join!(session.follow_relayed(), session.announce_changes(&neighbour));
            }
        }
    }));
}

struct Session {
    devices: Devices,
    device: Arc<Device>,
}

impl Session {
    fn on_link(devices: &Devices, neighbour: &Neighbour) -> Option<Self> {
        let device = devices.0.registry.with_id(neighbour.device()?)?;
        Some(Session { devices: devices.clone(), device })
    }

    /// Fails once the device has been unpaired or revoked.
    fn check_access(&self) -> io::Result<()> {
        self.device.granted(&self.devices.0.host.authenticator).map(drop).map_err(io::Error::other)
    }

    /// What a device relays depends on the pairings of both sides.
    async fn follow_relayed(&self) {
        let mut ours = self.devices.0.pairings_changed.subscribe();
        let mut theirs = self.device.watch_its_pairings();
        loop {
            while self.update_relayed().await.is_err() {
                tokio::time::sleep(RETRY_AFTER).await;
            }
            // This session holds both senders, so the channels cannot close.
            tokio::select! {
                biased;
                _ = ours.changed() => {}
                _ = theirs.changed() => {}
            }
        }
    }

    async fn announce_changes(&self, neighbour: &Neighbour) {
        let mut changes = self.devices.0.pairings_changed.subscribe();
        loop {
            if self.device.follows_pairings() {
                // If the link ends first, the device asks again on the next one.
                let _ = neighbour.ask(REQUEST, &Request::Changed).await;
            }
            let _ = changes.changed().await;
        }
    }

    /// Finds out which of the documents that this daemon mirrors can also arrive through this device.
    async fn update_relayed(&self) -> io::Result<()> {
        let mut relayed = Interest::default();
        for source in self.devices.0.registry.all() {
            let mirrored = source.mirrored();
            if source.id() != self.device.id() && mirrored != Interest::default() {
                let synced: Vec<String> =
                    self.device.ask(Request::Relayed(source.id()), ANSWER_WITHIN).await?;
                relayed = relayed.join(&mirrored.meet(&documents(&synced)));
            }
        }
        let relayed = patterns(&relayed);
        if relayed != self.device.record().relayed {
            // This restarts the link, so the device sends again what was refused.
            let edit = self.devices.edit(self.device.id(), move |record| {
                record.relayed.clone_from(&relayed);
                Ok(())
            });
            if let Err(error) = edit.await {
                tracing::warn!(%error, "cannot save which documents a device relays");
            }
        }
        Ok(())
    }

    async fn answer(&self, request: Request) -> io::Result<Value> {
        self.check_access()?;
        Ok(match request {
            Request::Ping => Value::Null,
            Request::Relayed(source) => {
                self.device.mark_following();
                to_value(self.received_from(source))?
            }
            Request::Changed => {
                self.device.note_changed_pairings();
                Value::Null
            }
            Request::Join(hello) => to_value(self.admit(*hello).await?)?,
        })
    }

    /// The documents that this daemon takes from a third device, as far as the asking one may know of them.
    fn received_from(&self, source: DeviceId) -> Vec<String> {
        let Some(source) = self.devices.0.registry.get(source) else { return Vec::new() };
        let source = source.record();
        let synced = documents(&source.ours.write).meet(&source.written_there()).join(&source.mirrored());
        patterns(&synced.meet(&self.device.record().ours.readable()))
    }

    async fn admit(&self, theirs: Hello) -> io::Result<Reply> {
        let id = self.device.id();
        let port = self.devices.port().await.map_err(io::Error::other)?;
        // Pairing again would end this link too, and lose the answer once more.
        let redeemed =
            theirs.secret.as_ref().and_then(|secret| self.devices.0.invitations.redeemed_by(secret, id));
        if redeemed.is_some_and(|grant| self.device.record().has_joined_with(&grant)) {
            return Ok(Reply::Welcome(self.devices.hello(port, id)));
        }
        let admitted = tokio::spawn(admission::admit(self.devices.clone(), id, theirs, None)).await?;
        Ok(match admitted {
            Ok(_) => Reply::Welcome(self.devices.hello(port, id)),
            Err(reason) => Reply::Refused(reason),
        })
    }
}
