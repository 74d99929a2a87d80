//! What a link sends next. One list of tasks, in order of priority, decides both that and whether it has work.

use crate::link::Link;

/// Defines [`Task`], `Link::has_work` and `Link::next_task` from one list, each as a plain chain of tests.
///
/// An entry reads `condition => Task`. Running the task must make progress towards making its condition false,
/// though it need not stage a frame. An optional `else` runs when the task's turn comes and it has no work.
macro_rules! tasks {
    (|$link:ident| $($has_work:expr => $task:ident $(else $skip:expr)?;)+) => {
        /// A step towards the next message of a link. Most stage the frame of the same name.
        pub(crate) enum Task {
            $($task,)+
        }

        impl Link {
            /// Whether `poll_transmit` may have something to send. Only our Hello is sent before the peer's has
            /// arrived.
            pub(crate) fn has_work(&self) -> bool {
                let $link = self;
                self.handshake.has_work()
                    || self.wire.has_staged()
                    || self.handshake.peer().is_some() && ($($has_work)||+)
            }

            /// The most urgent task after the handshake.
            pub(crate) fn next_task(&mut self) -> Option<Task> {
                let $link = self;
                $(
                    if $has_work {
                        return Some(Task::$task);
                    }
                    $($skip;)?
                )+
                None
            }
        }
    };
}

tasks! { |link|
    // These change the meaning of later frames: which documents a digest covers, and which may be sent.
    link.scope.has_interest_to_send() => Interest;
    link.scope.has_writable_to_send() => Writable;
    // Decided tells the peer that the two frames above are up to date, so it has to follow them.
    link.decisions.has_work() => Decided;
    // The peer must see this before a Digest or Have makes it start the same transfer from the beginning.
    link.transfers.has_resume() => Resume;
    // A client can account for a digest only if it knows the versions of the documents that it ignores.
    link.digests.has_work() && link.announcements.has_unanswered() => UnansweredHave;

    // Control frames are small and each saves or unblocks deltas, so they all go before content.
    link.digests.has_work() => Digest;
    link.acks.has_ack_all() => AckAll;
    link.tree.has_prune() => Prune;
    link.transfers.has_decline() => Decline;
    link.requests.has_work() => Want;
    // Have precedes Graft, so that the peer does not send withheld events that have arrived by another path.
    link.announcements.has_work() => Have;
    link.announcements.has_bulk() && link.queue.sends_bulk() && !link.queue.has_first() => BulkHave;
    link.summaries.has_request() => Expand;
    link.summaries.has_answer() => Expansion;
    link.tree.has_graft() => Graft;
    link.ranges.has_work() => Reconcile;
    link.sketch.has_work() => Sketch;
    link.acks.has_ack() => Ack;
    link.withholding.has_work() => Withheld;
    link.leftovers.has_work() => Leftover;
    link.queries.has_question() => Question;
    link.queries.has_answer() => Answer;

    // Ephemeral data is useless when late, so it precedes content until it has used up its share. A broadcast
    // must not be overtaken by presence that was set after it.
    link.broadcasts.has_work() && !link.is_content_due() => Broadcast;
    link.presence.has_work() && !link.is_content_due() => Presence;

    // Small deltas precede large ones, except that large ones get a turn after every so many bytes.
    link.queue.is_large_turn() && (link.transfers.is_sending() || link.queue.has_large()) => LargeTurn
        else link.queue.end_large_turn();
    link.queue.can_send_dirty() => Dirty
        else link.queue.skip_dirty_turn();

    // These two create more dirty documents, so they wait until the earlier ones have been sent.
    link.queue.can_load() => LoadDirty;
    link.queue.sends_bulk() && link.differences.has_backlog() && link.has_room_for_differences() => AnnounceDifferences;

    // Large deltas get whatever bandwidth is left.
    link.queue.sends_bulk() && link.transfers.is_sending() || link.has_urgent_transfer() => Fragment;
    link.queue.sends_bulk() && link.queue.has_large() => Large;

    // A cursor vouches for everything sent before it, so it goes last.
    link.queue.sends_bulk() && link.cursor.has_work() => Cursor;
}
