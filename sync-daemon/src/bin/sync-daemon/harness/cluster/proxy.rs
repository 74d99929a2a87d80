//! A TCP proxy between two daemons that can cut, stall or throttle their connections.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::line::{Line, PACKET_BYTES};

/// The condition of a link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LinkCondition {
    /// Everything passes as fast as the line allows.
    Healthy,
    /// All connections are closed, new ones too.
    Cut,
    /// Connections stay open, but nothing passes in either direction.
    Stalled,
    /// Nothing passes from the side that dialed, only to it.
    OneWay,
    /// At most this many bytes pass per second.
    Slow(u32),
}

/// Relays connections to a target.
#[derive(Debug)]
pub(crate) struct Proxy {
    address: SocketAddr,
    condition: watch::Sender<LinkCondition>,
    task: tokio::task::JoinHandle<()>,
}

impl Proxy {
    pub(crate) async fn start(target: SocketAddr, line: Option<Line>) -> std::io::Result<Proxy> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let (condition, state) = watch::channel(LinkCondition::Healthy);
        let task = tokio::spawn(accept(listener, target, line, state));
        Ok(Proxy { address, condition, task })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) fn condition(&self) -> LinkCondition {
        *self.condition.borrow()
    }

    pub(crate) fn set(&self, condition: LinkCondition) {
        self.condition.send_replace(condition);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(
    listener: TcpListener,
    target: SocketAddr,
    line: Option<Line>,
    condition: watch::Receiver<LinkCondition>,
) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(Duration::from_millis(50)).await;
            continue;
        };
        if *condition.borrow() != LinkCondition::Cut {
            tokio::spawn(relay(stream, target, line, condition.clone()));
        }
    }
}

async fn relay(
    client: TcpStream,
    target: SocketAddr,
    line: Option<Line>,
    mut condition: watch::Receiver<LinkCondition>,
) {
    let Ok(server) = TcpStream::connect(target).await else { return };
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let ((client_in, client_out), (server_in, server_out)) = (client.into_split(), server.into_split());
    let upstream = forward_over(line, client_in, server_out, condition.clone(), true);
    let downstream = forward_over(line, server_in, client_out, condition.clone(), false);
    tokio::select! {
        _ = async { tokio::join!(upstream, downstream) } => {}
        _ = condition.wait_for(|condition| *condition == LinkCondition::Cut) => {}
    }
}

/// Like [`forward`], over a slow line if there is one.
async fn forward_over(
    line: Option<Line>,
    from: impl AsyncRead + Unpin,
    to: impl AsyncWrite + Unpin,
    condition: watch::Receiver<LinkCondition>,
    is_upstream: bool,
) {
    let Some(line) = line else { return forward(from, to, condition, is_upstream).await };
    let (near, far) = tokio::io::duplex(PACKET_BYTES);
    tokio::join!(forward(from, near, condition, is_upstream), line.carry(far, to));
}

/// Relays one direction until its sender closes it.
async fn forward(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    mut condition: watch::Receiver<LinkCondition>,
    is_upstream: bool,
) {
    let mut buffer = vec![0; 16 << 10];
    loop {
        let limit =
            if matches!(*condition.borrow(), LinkCondition::Slow(_)) { 1 << 10 } else { buffer.len() };
        let Ok(n @ 1..) = from.read(buffer.get_mut(..limit).unwrap_or_default()).await else { break };
        let open = condition.wait_for(|condition| match condition {
            LinkCondition::Stalled => false,
            LinkCondition::OneWay => !is_upstream,
            _ => true,
        });
        let Ok(now) = open.await.map(|condition| *condition) else { break };
        if let LinkCondition::Slow(bytes) = now {
            tokio::time::sleep(Duration::from_secs_f64(n as f64 / f64::from(bytes.max(1)))).await;
        }
        if to.write_all(buffer.get(..n).unwrap_or_default()).await.is_err() {
            break;
        }
    }
    let _ = to.shutdown().await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn a_cut_ends_connections_and_a_heal_takes_new_ones() {
        let echo = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let target = echo.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = echo.accept().await {
                tokio::spawn(async move {
                    let (mut from, mut to) = stream.split();
                    let _ = tokio::io::copy(&mut from, &mut to).await;
                });
            }
        });
        let proxy = Proxy::start(target, None).await.unwrap();
        let talk = async || -> std::io::Result<u8> {
            let mut stream = TcpStream::connect(proxy.address()).await?;
            stream.write_all(&[7]).await?;
            stream.read_u8().await
        };
        assert_eq!(talk().await.unwrap(), 7);
        let mut held = TcpStream::connect(proxy.address()).await.unwrap();
        held.write_all(&[1]).await.unwrap();
        assert_eq!(held.read_u8().await.unwrap(), 1);
        proxy.set(LinkCondition::Cut);
        assert!(held.read_u8().await.is_err(), "the cut ends it");
        assert!(talk().await.is_err());
        proxy.set(LinkCondition::Healthy);
        assert_eq!(talk().await.unwrap(), 7);
        // While one direction is blocked nothing arrives; what was sent meanwhile arrives afterwards.
        let mut held = TcpStream::connect(proxy.address()).await.unwrap();
        proxy.set(LinkCondition::OneWay);
        held.write_all(&[9]).await.unwrap();
        let silence = tokio::time::timeout(Duration::from_millis(50), held.read_u8()).await;
        assert!(silence.is_err());
        proxy.set(LinkCondition::Slow(1_000_000));
        assert_eq!(held.read_u8().await.unwrap(), 9);
    }
}
