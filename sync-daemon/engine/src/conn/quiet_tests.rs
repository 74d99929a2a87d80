//! Tests of a quiet link between two daemons, on a simulated clock: what it sends, and when a silent failure ends it.

use std::sync::atomic::{AtomicBool, AtomicUsize};

use crdt::ReplicaId;
use tokio::io::{DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::*;
use crate::net::greeting::Greeting;
use crate::wire::Haste;
use crate::wire::throttle::Pace;
use crate::wire::watch::Duty;

const HOUR: Duration = Duration::from_hours(1);
const DUTIES: [Duty; 3] = [Duty::Usual, Duty::Watched, Duty::Spare];

/// One side of a link. Its task ends with the link.
struct Side {
    wire: Arc<Wire>,
    task: JoinHandle<Instant>,
}

impl Side {
    async fn start(stream: DuplexStream, role: Role, duty: Duty) -> Side {
        let (read, write) = split(stream);
        let open = if role == Role::Client { Wire::dialed } else { Wire::accepted };
        let wire = open(Box::new(write), Granted::everything());
        let greeting = Greeting::default().of_daemon(ReplicaId::from_u128(1), false);
        wire.agree(greeting.terms_with(&greeting));
        wire.set_duty(duty);
        let pipe = Pipe::new(Box::new(read), Arc::clone(&wire));
        let mut incoming =
            Incoming::new(WebSocketStream::from_raw_socket(pipe, role, Some(settings())).await);
        let flusher = Arc::clone(&wire);
        tokio::spawn(async move { while flusher.write_backlog().await.is_ok() {} });
        let task = tokio::spawn(async move {
            while incoming.next_message().await.is_ok() {}
            Instant::now()
        });
        Side { wire, task }
    }

    fn send(&self, lane: usize, haste: Haste) {
        assert!(self.wire.has_room(lane));
        self.wire.send(lane, &[7; 20], &[], Pace::Anything, haste, &mut Vec::new());
    }
}

/// What lies between the two sides. Each write is one packet.
#[derive(Default)]
struct Line {
    packets: AtomicUsize,
    is_cut: AtomicBool,
}

impl Line {
    async fn carry(self: Arc<Self>, mut from: ReadHalf<DuplexStream>, mut to: WriteHalf<DuplexStream>) {
        let mut packet = [0; 1_400];
        while let Ok(len @ 1..) = from.read(&mut packet).await {
            self.packets.fetch_add(1, Ordering::Relaxed);
            if !self.is_cut.load(Ordering::Relaxed) {
                _ = to.write_all(&packet[..len]).await;
            }
        }
        // The other side must not learn of the end.
        std::future::pending().await
    }

    async fn packets_in(&self, time: Duration) -> usize {
        self.packets.store(0, Ordering::Relaxed);
        sleep(time).await;
        self.packets.load(Ordering::Relaxed)
    }

    fn cut(&self) -> Instant {
        self.is_cut.store(true, Ordering::Relaxed);
        Instant::now()
    }
}

async fn link(duties: [Duty; 2]) -> (Arc<Line>, [Side; 2]) {
    let line = Arc::new(Line::default());
    let (dialer, near) = duplex(1 << 16);
    let (acceptor, far) = duplex(1 << 16);
    let (from_dialer, to_dialer) = split(near);
    let (from_acceptor, to_acceptor) = split(far);
    tokio::spawn(Arc::clone(&line).carry(from_dialer, to_acceptor));
    tokio::spawn(Arc::clone(&line).carry(from_acceptor, to_dialer));
    let dialer = Side::start(dialer, Role::Client, duties[0]).await;
    (line, [dialer, Side::start(acceptor, Role::Server, duties[1]).await])
}

fn all_pairs() -> impl Iterator<Item = [Duty; 2]> {
    DUTIES.into_iter().flat_map(|dialer| DUTIES.map(|acceptor| [dialer, acceptor]))
}

#[tokio::test(start_paused = true)]
async fn an_idle_link_stays_up_and_is_pinged_as_its_keener_side_needs() {
    for duties in all_pairs() {
        let (line, sides) = link(duties).await;
        let pings = line.packets_in(HOUR).await / 2;
        let most = match duties {
            [Duty::Usual, _] | [_, Duty::Usual] => 240,
            [Duty::Watched, _] | [_, Duty::Watched] => 125,
            _ => 20,
        };
        // Both sides look at the same moments here, so their pings can cross.
        let most = if duties[0] == duties[1] { 2 * most } else { most };
        assert!(pings <= most, "{duties:?}: {pings}");
        assert!(sides.iter().all(|side| !side.task.is_finished()), "{duties:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn both_sides_notice_a_silent_failure_in_time_if_either_watches_the_link() {
    for duties in all_pairs().filter(|duties| *duties != [Duty::Spare; 2]) {
        for idle_seconds in (0..400).step_by(13) {
            let (line, sides) = link(duties).await;
            sleep(Duration::from_secs(idle_seconds)).await;
            let cut_at = line.cut();
            for side in sides {
                let noticed_after = side.task.await.unwrap() - cut_at;
                assert!(
                    noticed_after <= DEAD_AFTER + LOOK_EVERY,
                    "{duties:?}, {idle_seconds} s: {noticed_after:?}"
                );
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_spare_link_that_has_failed_ends_once_it_is_needed_or_suspected() {
    let edit: fn(&Side) = |side| side.wire.probe(side.wire.meter().next_probe());
    let suspect: fn(&Side) = |side| side.wire.suspect();
    let wait: fn(&Side) = |_| ();
    for (cause, most_seconds) in [(edit, 40), (suspect, 10), (wait, 270)] {
        let (line, [side, _other]) = link([Duty::Spare; 2]).await;
        sleep(Duration::from_secs(122)).await;
        let cut_at = line.cut();
        cause(&side);
        let noticed_after = side.task.await.unwrap() - cut_at;
        assert!(noticed_after.as_secs() <= most_seconds, "{noticed_after:?} instead of {most_seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_spare_link_outlasts_a_suspicion() {
    let (_line, sides) = link([Duty::Spare; 2]).await;
    for _ in 0..10 {
        sleep(Duration::from_secs(122)).await;
        sides[0].wire.suspect();
    }
    sleep(HOUR).await;
    assert!(sides.iter().all(|side| !side.task.is_finished()));
}

#[tokio::test(start_paused = true)]
async fn a_probe_and_its_answer_join_the_packets_that_travel_anyway() {
    let (line, [writer, reader]) = link([Duty::Usual; 2]).await;
    let moment = Duration::from_millis(20);
    let probe = writer.wire.meter().next_probe();
    writer.wire.probe(probe);
    writer.send(0, Haste::Prompt);
    assert_eq!(line.packets_in(moment).await, 1);
    assert!(!writer.wire.meter().is_answered(probe));

    reader.send(3, Haste::Prompt);
    assert_eq!(line.packets_in(moment).await, 1);
    assert!(writer.wire.meter().is_answered(probe));
    assert_eq!(line.packets_in(Duration::from_secs(5)).await, 0);
}

#[tokio::test(start_paused = true)]
async fn probes_without_a_packet_to_join_are_answered_together() {
    let (line, [writer, _reader]) = link([Duty::Usual; 2]).await;
    let probes = [(); 3].map(|()| writer.wire.meter().next_probe());
    for probe in probes {
        writer.wire.probe(probe);
    }
    assert_eq!(line.packets_in(Duration::from_millis(1_200)).await, 2);
    assert!(probes.iter().all(|probe| writer.wire.meter().is_answered(*probe)));
}

#[tokio::test(start_paused = true)]
async fn routine_messages_of_all_lanes_share_a_packet_and_delay_no_edit() {
    let (line, [side, _other]) = link([Duty::Usual; 2]).await;
    let at_once = Duration::from_millis(1);
    for lane in 0..8 {
        side.send(lane, Haste::Routine);
    }
    assert_eq!(line.packets_in(at_once).await, 0);
    assert_eq!(line.packets_in(Duration::from_millis(20)).await, 1);

    side.send(0, Haste::Routine);
    side.send(0, Haste::Prompt);
    assert_eq!(line.packets_in(at_once).await, 1);
}
