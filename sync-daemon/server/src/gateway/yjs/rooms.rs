//! Which clients have which document open.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::internal::sorted::SortedMap;
use crdt::sync::DocId;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::event::Event;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::error::PeerError;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;
use tokio::task::JoinSet;

use super::audience::Audience;
use super::awareness::{self, Board, Present, Seat, follow};
use super::pace::Pace;
use super::session::Deleted;
use crate::services::KeepDeleted;

/// The documents that clients have open.
#[derive(Debug)]
pub(crate) struct Rooms {
    tasks: Tasks,
    keep_deleted: KeepDeleted,
    rooms: Mutex<SortedMap<DocId, Room>>,
    carried: AtomicBool,
}

#[derive(Debug)]
struct Room {
    /// How many connections have it open.
    open: usize,
    news: Arc<Audience>,
    board: Arc<Board>,
    pace: Pace,
    _follows: JoinSet<()>,
}

impl Room {
    fn new(documents: &Documents, doc: &DocId, deleted: Deleted) -> Self {
        let (board, mut follows) = (Arc::<Board>::default(), JoinSet::new());
        follows.spawn(follow(Arc::clone(&board), documents.clone(), doc.clone()));
        Room {
            open: 0,
            news: Audience::of(documents, doc, deleted),
            board,
            pace: Pace::default(),
            _follows: follows,
        }
    }
}

impl Rooms {
    pub(crate) fn new(tasks: Tasks, keep_deleted: KeepDeleted) -> Self {
        Rooms { tasks, keep_deleted, rooms: Mutex::default(), carried: AtomicBool::new(false) }
    }

    /// The awareness states in a room, whether or not a client has it open at this daemon.
    pub(crate) async fn awareness(documents: &Documents, doc: &DocId) -> Result<Vec<Present>, PeerError> {
        awareness::list(documents, doc).await
    }

    /// Whether the clients of a document get its deleted content.
    pub(super) fn deleted_in(&self, doc: &DocId) -> Deleted {
        if self.keep_deleted.applies_to(doc) { Deleted::Included } else { Deleted::Omitted }
    }

    fn rooms(&self) -> MutexGuard<'_, SortedMap<DocId, Room>> {
        self.rooms.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives a connection a seat, from which it receives other clients' states, and returns the audience that it may join.
    pub(super) fn enter(
        self: &Arc<Self>,
        documents: &Documents,
        doc: &DocId,
        deleted: Deleted,
    ) -> (Seat, Pace, Arc<Audience>) {
        if !self.carried.swap(true, Ordering::AcqRel) {
            let task = stir(Arc::clone(self), documents.presence_events());
            self.tasks.spawn_essential("the relay of Yjs awareness", task);
        }
        let mut rooms = self.rooms();
        let room = rooms.entry(doc.clone()).or_insert_with(|| Room::new(documents, doc, deleted));
        room.open += 1;
        (Seat::at(&room.board), room.pace.next_client(), Arc::clone(&room.news))
    }

    pub(super) async fn leave(&self, documents: &Documents, doc: &DocId, mut seat: Seat) {
        seat.leave(documents, doc).await;
        let mut rooms = self.rooms();
        if let Some(room) = rooms.get_mut(doc) {
            room.open -= 1;
            if room.open == 0 {
                rooms.remove(doc);
            }
        }
    }
}

/// Notifies rooms when somebody's presence in their document has changed.
async fn stir(rooms: Arc<Rooms>, mut events: broadcast::Receiver<Event>) {
    loop {
        match events.recv().await {
            Ok(Event::Presence { doc, .. }) => {
                rooms.rooms().get(&doc).into_iter().for_each(|room| room.board.stirred.notify_one());
            }
            Ok(_) => {}
            Err(RecvError::Lagged(_)) => {
                rooms.rooms().values().for_each(|room| room.board.stirred.notify_one());
            }
            Err(RecvError::Closed) => return,
        }
    }
}
