//! The driver's part in retention: a document that the store has trimmed is trimmed in memory too, because new
//! clients are served from there.

use crdt::doc::AnyDoc;
use crdt::sync::{Lent, Millis};
use tokio::sync::oneshot;

use super::Driver;
use crate::event::Event;

impl Driver {
    pub(super) fn handle_trimmed(&mut self, now: Millis) {
        let Some(store) = &self.store else { return };
        for (doc, trim) in store.state.take_trimmed(self.lane) {
            let (events, event) =
                (self.events.clone(), Event::Trimmed { doc: doc.clone(), erased: trim.erased });
            if !self.node.is_in_use(&doc) {
                // An error only means that there is no subscriber.
                let _ = events.send(event);
                continue;
            }
            let work = move |lent: &mut Lent<AnyDoc>| {
                lent.rewrite(|doc| doc.trim(&trim.before));
                let _ = events.send(event);
            };
            // A document that is being loaded may have been read before the store trimmed it, so this waits for it.
            let id = doc.clone();
            let lend =
                move |driver: &mut Driver, now| driver.work_in(now, &id, true, work, oneshot::channel().0);
            self.work_on(now, doc, Box::new(lend));
        }
    }
}
