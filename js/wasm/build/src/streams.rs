//! Sorts the bytes of a module into streams that compress better. `js/src/embedded.ts` joins them again.
//!
//! Sequences of instructions repeat far more often than their operands do, so each kind of operand gets a stream of its
//! own. The module is not parsed: a byte that is mistaken for an opcode costs some compression, and comes back the same.
//!
//! | bytes | content |
//! |---|---|
//! | 256 | for each opcode, the stream of its operands |
//! | 256 | for each opcode, the number of its operands, which are in LEB128 |
//! | 1 | the number of streams |
//! | 4 for each stream | its length, in little-endian order |
//! | the rest | the streams, of which the first has the opcodes |

const STREAMS: u8 = 7;

/// The stream for the operands of an opcode, and their number.
fn operands_of(opcode: u8) -> (u8, u8) {
    match opcode {
        0x02..=0x04 => (0, 1), // block, loop, if
        0x0c | 0x0d => (1, 1), // br, br_if
        0x10 => (2, 1),        // call
        0x20..=0x24 => (3, 1), // locals and globals
        0x28..=0x3e => (4, 2), // loads and stores
        0x41 => (5, 1),        // i32.const
        0x42 => (6, 1),        // i64.const
        _ => (0, 0),
    }
}

pub fn split(module: &[u8]) -> Vec<u8> {
    let mut streams = vec![Vec::new(); STREAMS.into()];
    let (mut stream, mut operands_left) = (0, 0);
    for &byte in module {
        if operands_left == 0 {
            streams[0].push(byte);
            (stream, operands_left) = operands_of(byte);
        } else {
            streams[usize::from(stream)].push(byte);
            // The last byte of a number lacks the high bit.
            operands_left -= u8::from(byte < 0x80);
        }
    }

    let (mut bytes, counts): (Vec<u8>, Vec<u8>) = (0..=u8::MAX).map(operands_of).unzip();
    bytes.extend(counts);
    bytes.push(STREAMS);
    for stream in &streams {
        bytes.extend((stream.len() as u32).to_le_bytes());
    }
    bytes.extend(streams.concat());
    bytes
}
