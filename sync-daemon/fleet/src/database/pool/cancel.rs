//! Asks a server to cancel a statement.
//!
//! The library hangs up as soon as it has sent the request. PgBouncer then drops the request, and some of its versions
//! crash. So this waits until the server hangs up, as libpq does.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::TryFutureExt;
use futures_util::future::{MapOk, join_all};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, lookup_host};
use tokio_postgres::config::Host;
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};
use tokio_postgres::{CancelToken, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

/// Sends the request to each address of the host in `config`. A server ignores a token that is not its own.
pub(super) async fn send(token: &CancelToken, config: &Config, tls: &MakeRustlsConnect) -> io::Result<()> {
    let (Some(host), Some(&port)) = (config.get_hosts().first(), config.get_ports().first()) else {
        return Err(io::ErrorKind::NotFound.into());
    };
    match host {
        Host::Tcp(name) => {
            let addresses = match config.get_hostaddrs().first() {
                Some(address) => vec![SocketAddr::new(*address, port)],
                None => lookup_host((name.as_str(), port)).await?.collect(),
            };
            let send =
                |address| async move { send_on(TcpStream::connect(address).await?, name, token, tls).await };
            join_all(addresses.into_iter().map(send)).await.into_iter().reduce(Result::or).unwrap_or(Ok(()))
        }
        #[cfg(unix)]
        Host::Unix(folder) => {
            let socket = tokio::net::UnixStream::connect(folder.join(format!(".s.PGSQL.{port}"))).await?;
            send_on(socket, "localhost", token, tls).await
        }
    }
}

async fn send_on<S>(socket: S, name: &str, token: &CancelToken, tls: &MakeRustlsConnect) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let tls =
        MakeTlsConnect::<Lingering<S>>::make_tls_connect(&mut tls.clone(), name).map_err(io::Error::other)?;
    token.cancel_query_raw(Lingering(socket), Lingering(tls)).await.map_err(io::Error::other)
}

/// A stream whose shutdown waits for that of the other side, or a connector that makes such streams.
struct Lingering<T>(T);

impl<S: AsyncRead + Unpin> AsyncRead for Lingering<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Lingering<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The server sends no reply, and may end the connection with a reset.
        let _ = ready!(self.poll_read(cx, &mut ReadBuf::new(&mut [0])));
        Poll::Ready(Ok(()))
    }
}

impl<S: TlsStream + Unpin> TlsStream for Lingering<S> {
    fn channel_binding(&self) -> ChannelBinding {
        self.0.channel_binding()
    }
}

impl<S, T: TlsConnect<S>> TlsConnect<S> for Lingering<T> {
    type Stream = Lingering<T::Stream>;
    type Error = T::Error;
    type Future = MapOk<T::Future, fn(T::Stream) -> Self::Stream>;

    fn connect(self, stream: S) -> Self::Future {
        self.0.connect(stream).map_ok(Lingering as fn(_) -> _)
    }
}
