//! Starts engines for the unit tests of this crate and of those above it.
#![allow(clippy::unwrap_used)]

use std::ops::Deref;
use std::path::Path;

use crdt::sync::{Interest, Role};

use crate::documents::Documents;
use crate::engine::{Engine, Settings};
use crate::status::Status;

/// The settings of a daemon that carries everything, in memory.
pub fn daemon() -> Settings {
    Settings::new("daemon", Role::Daemon, Interest::everything())
}

/// The same, with its data in this directory.
pub fn daemon_in(dir: &Path) -> Settings {
    Settings { data_dir: Some(dir.into()), ..daemon() }
}

/// Starts an engine, and panics if that fails.
pub async fn start(settings: Settings) -> Running {
    Running { engine: Engine::start(settings).await.unwrap() }
}

/// An engine with the methods of its documents.
pub struct Running {
    /// For what a test cannot reach through the documents.
    pub engine: Engine,
}

impl Deref for Running {
    type Target = Documents;

    fn deref(&self) -> &Documents {
        self.engine.documents()
    }
}

impl Running {
    /// The status, with at most `list` documents listed. Panics on an error.
    pub async fn status(&self, list: usize) -> Status {
        self.engine.monitor().status("", list).await.unwrap()
    }

    /// Stops the engine and waits for it.
    pub async fn shutdown(&self) {
        self.engine.shutdown().await;
    }

    /// Lets other engines link to this one, as the server's `/sync` does. Returns the address to dial.
    #[cfg(all(test, not(feature = "simulation")))]
    pub(crate) async fn listen(&self, address: &str) -> String {
        use tokio_tungstenite::tungstenite::protocol::Role;
        use tokio_tungstenite::{WebSocketStream, accept_async};

        use crate::access::Granted;
        use crate::conn::{self, Pipe};
        use crate::wire::Wire;

        let listener = sync_daemon_store::platform::listen(address.parse().unwrap()).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let lanes = self.lanes().clone();
        let accept = async move {
            let lane = lanes.get(0).unwrap();
            loop {
                let mut stream = tokio::select! {
                    () = lane.closed() => return,
                    accepted = listener.accept() => accepted.unwrap().0,
                };
                accept_async(&mut stream).await.unwrap();
                let (reader, writer) = stream.into_split();
                let pipe =
                    Pipe::new(Box::new(reader), Wire::accepted(Box::new(writer), Granted::everything()));
                let ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(conn::settings())).await;
                tokio::spawn(conn::serve(ws, false, None, lanes.clone()));
            }
        };
        tokio::spawn(accept);
        address
    }
}
