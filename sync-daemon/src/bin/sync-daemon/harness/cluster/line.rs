//! A slow line: it limits the bandwidth of a stream, and delays its bytes.

use std::num::NonZeroU32;
use std::str::FromStr;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// The most bytes that arrive together.
pub(super) const PACKET_BYTES: usize = 1_500;
/// The most packets on their way, so that a receiver that does not read stops the sender.
const MAX_PACKETS: usize = 4_096;
/// How early the next packet is read. Timers are coarse, and would otherwise leave a gap after each packet.
const READ_AHEAD: Duration = Duration::from_millis(20);

/// The bandwidth of each direction, and the round trip.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Line {
    kbit_per_s: NonZeroU32,
    round_trip: Duration,
}

struct Packet {
    arrives: Instant,
    bytes: Vec<u8>,
}

impl FromStr for Line {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Line, Self::Err> {
        const EXPECTED: &str = "expected at least 1 kbit/s and a round trip in milliseconds, such as 64:600";
        let (kbit_per_s, ms) = text.split_once(':').ok_or(EXPECTED)?;
        let kbit_per_s = kbit_per_s.parse().map_err(|_| EXPECTED)?;
        let ms: u32 = ms.parse().map_err(|_| EXPECTED)?;
        Ok(Line { kbit_per_s, round_trip: Duration::from_millis(ms.into()) })
    }
}

impl Line {
    pub(crate) fn round_trip(self) -> Duration {
        self.round_trip
    }

    /// How long these bytes occupy the line.
    pub(crate) fn time_for(self, bytes: usize) -> Duration {
        Duration::from_millis(8 * bytes as u64) / self.kbit_per_s.get()
    }

    /// Carries one direction until either side closes it.
    pub(super) async fn carry(self, from: impl AsyncRead + Unpin, to: impl AsyncWrite + Unpin) {
        let (sender, receiver) = mpsc::channel(MAX_PACKETS);
        tokio::join!(self.send(from, sender), deliver(receiver, to));
    }

    async fn send(self, mut from: impl AsyncRead + Unpin, packets: mpsc::Sender<Packet>) {
        let mut busy_until = Instant::now();
        loop {
            let mut bytes = vec![0; PACKET_BYTES];
            let Ok(length @ 1..) = from.read(&mut bytes).await else { break };
            bytes.truncate(length);
            busy_until = busy_until.max(Instant::now()) + self.time_for(length);
            let arrives = busy_until + self.round_trip / 2;
            if packets.send(Packet { arrives, bytes }).await.is_err() {
                break;
            }
            sleep_until(busy_until - READ_AHEAD).await;
        }
    }
}

async fn deliver(mut packets: mpsc::Receiver<Packet>, mut to: impl AsyncWrite + Unpin) {
    while let Some(packet) = packets.recv().await {
        sleep_until(packet.arrives).await;
        if to.write_all(&packet.bytes).await.is_err() {
            break;
        }
    }
    let _ = to.shutdown().await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bytes_arrive_in_order_after_their_transfer_and_half_a_round_trip() {
        let line: Line = "64:2000".parse().unwrap();
        let sent: Vec<u8> = (0..=255).cycle().take(80_000).collect();
        let mut received: Vec<u8> = Vec::new();
        let virtual_start = Instant::now();
        line.carry(sent.as_slice(), &mut received).await;
        assert_eq!(received, sent);
        assert_eq!(virtual_start.elapsed().as_secs(), 11);
    }

    #[test]
    fn a_line_needs_a_bandwidth_and_a_round_trip() {
        for wrong in ["64", "0:600", "64:", "64:-1", "fast:600"] {
            assert!(wrong.parse::<Line>().is_err(), "{wrong}");
        }
    }
}
