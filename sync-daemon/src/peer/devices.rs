//! The methods of [`Peer`] for links that need no configured address: paired devices, and streams that an app brings.

use std::io;
use std::time::Duration;

use sync_daemon_engine::access::Granted;
use sync_daemon_services::devices::TICKET_LIFETIME;
use tokio::io::{AsyncRead, AsyncWrite};

use super::Peer;
use crate::{DeviceStatus, Grant, OpenTicket, PairError, SharingChange, Ticket};

impl Peer {
    /// Makes a ticket with which one other daemon can [`join`](Self::join) this one, within ten minutes and before this
    /// one stops. The two then sync the documents in the grant's `read` and `write`, and find each other again after restarts.
    ///
    /// The first call creates the device key, and opens the [port for devices](crate::DeviceOptions::listen).
    ///
    /// ```
    /// use sync_daemon::{Grant, Peer, PeerConfig, PeerOptions};
    ///
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let mut options = PeerOptions::default();
    /// options.devices.listen = Some("127.0.0.1:0".parse()?); // the default is all interfaces
    /// let desktop = Peer::start_with(PeerConfig::new("desktop"), options.clone()).await?;
    /// let laptop = Peer::start_with(PeerConfig::new("laptop"), options).await?;
    ///
    /// let ticket = desktop.pair(&Grant { write: vec!["notes/*".into()], ..Grant::default() }).await?;
    /// laptop.join(&ticket.to_string().parse()?).await?;
    ///
    /// let note = "notes/a".parse()?;
    /// let written = laptop.transact(&note, |tx| tx.put("title", "hello")).await?;
    /// desktop.wait_covers(&note, &written.version).await?;
    /// desktop.unpair("laptop").await?;
    /// assert!(desktop.devices().is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// See [`PairError`].
    pub async fn pair(&self, grant: &Grant) -> Result<Ticket, PairError> {
        self.pair_for(grant, TICKET_LIFETIME).await
    }

    /// Like [`pair`](Self::pair), for a ticket with another lifetime of at most seven days.
    ///
    /// # Errors
    /// See [`PairError`].
    pub async fn pair_for(&self, grant: &Grant, lifetime: Duration) -> Result<Ticket, PairError> {
        self.0.devices.pair(grant, lifetime, Granted::everything()).await
    }

    /// Pairs with the daemon that has made a ticket, and returns once both have saved that. The other daemon may then read and
    /// write all documents of the [ticket's grant](Ticket::grant) here. Joining a paired device again replaces the grant.
    ///
    /// # Errors
    /// See [`PairError`]. It is safe to try again with the same ticket. After [`PairError::Remains`] the two are paired, but
    /// documents that they no longer share may pass through a third daemon.
    pub async fn join(&self, ticket: &Ticket) -> Result<DeviceStatus, PairError> {
        self.0.devices.join(ticket, None, false).await
    }

    /// The tickets of this daemon that can still be used.
    pub fn tickets(&self) -> Vec<OpenTicket> {
        self.0.devices.tickets()
    }

    /// Ends a ticket before it is used.
    ///
    /// # Errors
    /// [`PairError::UnknownTicket`] if no open ticket has this [id](OpenTicket::id).
    pub fn cancel_ticket(&self, id: &str) -> Result<OpenTicket, PairError> {
        self.0.devices.cancel_ticket(id)
    }

    /// Changes what a paired device, named as for [`unpair`](Self::unpair), may do here. A withdrawal holds at once.
    /// Further documents sync when the device shares them too; until then, it sees them as [offered](DeviceStatus::offered).
    ///
    /// # Errors
    /// [`PairError::Remains`] if the change is made, but the device may still get withdrawn documents through another daemon.
    /// After any other [`PairError`], nothing has changed.
    pub async fn share(&self, device: &str, change: SharingChange) -> Result<DeviceStatus, PairError> {
        self.0.devices.share(device, change).await
    }

    /// Forgets a device, and ends its link. `device` is its name, its id, or at least four characters from the start of
    /// its id. The device keeps the documents that it has, and gets no more through other daemons either: if it has joined
    /// with this peer's ticket and may have such a path, it is banned there until it is paired again.
    ///
    /// # Errors
    /// [`PairError::Remains`] if the device may still sync through another daemon, and [`PairError::Unknown`] if no device
    /// matches; see [`PairError`] for the others.
    pub async fn unpair(&self, device: &str) -> Result<DeviceStatus, PairError> {
        self.0.devices.unpair(device, false).await
    }

    /// Like [`unpair`](Self::unpair), but ends only this pairing. The device may go on syncing through other daemons.
    ///
    /// # Errors
    /// See [`PairError`].
    pub async fn unpair_here_only(&self, device: &str) -> Result<DeviceStatus, PairError> {
        self.0.devices.unpair(device, true).await
    }

    /// The paired devices.
    pub fn devices(&self) -> Vec<DeviceStatus> {
        self.0.devices.statuses()
    }

    /// Syncs over a stream whose other end is passed to [`accept_stream`](Self::accept_stream), such as a Unix socket or an
    /// SSH channel. It returns the reason when the link has ended, and dropping the future ends the link.
    ///
    /// The caller authenticates and encrypts the stream, and opens a new one when it ends. `grant` says what the other end
    /// may do here; it needs `daemon: true` if that is a daemon.
    ///
    /// ```
    /// use sync_daemon::{Grant, Peer, PeerConfig};
    ///
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let (a, b) = (Peer::start(PeerConfig::new("a")).await?, Peer::start(PeerConfig::new("b")).await?);
    /// let grant = Grant { write: vec!["notes/*".into()], daemon: true, ..Grant::default() };
    /// let (near, far) = tokio::io::duplex(64 << 10);
    /// tokio::spawn(a.connect_stream(near, &grant));
    /// tokio::spawn(b.accept_stream(far, &grant));
    ///
    /// let note = "notes/a".parse()?;
    /// let written = a.transact(&note, |tx| tx.put("title", "hello")).await?;
    /// b.wait_covers(&note, &written.version).await?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// If the grant is not valid, the handshake fails, or the other end belongs to another cluster.
    pub fn connect_stream<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(
        &self,
        stream: S,
        grant: &Grant,
    ) -> impl Future<Output = io::Result<String>> + Send + use<S> {
        let (streams, granted) = (self.0.engine.streams().clone(), self.granted(grant));
        async move { Ok(streams.connect(stream, granted?).await?.run().await) }
    }

    /// The counterpart of [`connect_stream`](Self::connect_stream).
    ///
    /// # Errors
    /// As there.
    pub fn accept_stream<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(
        &self,
        stream: S,
        grant: &Grant,
    ) -> impl Future<Output = io::Result<String>> + Send + use<S> {
        let (streams, granted) = (self.0.engine.streams().clone(), self.granted(grant));
        async move { Ok(streams.accept(stream, granted?).await?.run().await) }
    }

    fn granted(&self, grant: &Grant) -> io::Result<Granted> {
        let unusable = |denied| {
            io::Error::new(io::ErrorKind::InvalidInput, format!("the grant cannot be used: {denied}"))
        };
        self.0.authenticator.grant(grant).map_err(unusable)
    }
}
