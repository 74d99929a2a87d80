//! [`OpenAs`]: lets `Client::open` return a handle without hiding `Documents::open`.

use std::pin::Pin;
use std::sync::Arc;

use crdt::sync::{DocId, Kind};
use sync_daemon_engine::engine::Engine;
use sync_daemon_store::error::PeerError;

use crate::error::HandleError;
use crate::handle::Handle;
use crate::open_handles::OpenHandles;
use crate::options::{Content, OpenOptions};

type Opening<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// What [`Client::open`](crate::Client::open) takes: [`OpenOptions`] or a [`Kind`]. Apps do not implement it.
pub trait OpenAs {
    /// The result of opening.
    type Output;

    #[doc(hidden)]
    fn open_in<'a>(
        self,
        engine: &'a Arc<Engine>,
        handles: &'a Arc<OpenHandles>,
        doc: &'a DocId,
    ) -> Opening<'a, Self::Output>;
}

impl<T: Content> OpenAs for OpenOptions<T> {
    type Output = Result<Handle<T>, HandleError>;

    fn open_in<'a>(
        self,
        engine: &'a Arc<Engine>,
        handles: &'a Arc<OpenHandles>,
        doc: &'a DocId,
    ) -> Opening<'a, Self::Output> {
        Box::pin(handles.open(engine, doc, self))
    }
}

impl OpenAs for Kind {
    type Output = Result<(), PeerError>;

    fn open_in<'a>(
        self,
        engine: &'a Arc<Engine>,
        _: &'a Arc<OpenHandles>,
        doc: &'a DocId,
    ) -> Opening<'a, Self::Output> {
        Box::pin(engine.documents_by_name().open(doc, self))
    }
}
