// Unpacks a WebAssembly module that is embedded in a JavaScript file.

import { fromBase64 } from './base64.js'

const OPCODES = 256

export async function unpackModule(gzipInBase64: string): Promise<Uint8Array<ArrayBuffer>> {
  // A Blob would be shorter, but that of jsdom has no stream.
  const packed = new ReadableStream<BufferSource>({
    start(controller) {
      controller.enqueue(fromBase64(gzipInBase64))
      controller.close()
    },
  })
  const bytes = packed.pipeThrough(new DecompressionStream('gzip'))
  return joinStreams(new Uint8Array(await new Response(bytes).arrayBuffer()))
}

/** Reverses `js/wasm/build/src/streams.rs`, which describes the format. */
export function joinStreams(packed: Uint8Array): Uint8Array<ArrayBuffer> {
  const header = new DataView(packed.buffer, packed.byteOffset + 2 * OPCODES)
  const positions = new Int32Array(header.getUint8(0))
  let start = 2 * OPCODES + 1 + 4 * positions.length
  const module = new Uint8Array(packed.length - start)
  for (let stream = 0; stream < positions.length; stream++) {
    positions[stream] = start
    start += header.getUint32(1 + 4 * stream, true)
  }
  interleave(packed, positions, module)
  return module
}

/** Fills the module from the streams that begin at these positions. */
function interleave(packed: Uint8Array, positions: Int32Array, module: Uint8Array): void {
  let length = 0
  while (length < module.length) {
    const next = positions[0] ?? 0
    const opcode = packed[next] ?? 0
    positions[0] = next + 1
    module[length++] = opcode

    const stream = packed[opcode] ?? 0
    let operandsLeft = packed[OPCODES + opcode] ?? 0
    let position = positions[stream] ?? 0
    while (operandsLeft > 0 && length < module.length) {
      const byte = packed[position++] ?? 0
      module[length++] = byte
      // The last byte of a number lacks the high bit.
      operandsLeft -= 1 - (byte >> 7)
    }
    positions[stream] = position
  }
}
