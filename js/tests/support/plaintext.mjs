// Records what passes a server's port, and searches bytes for text in the encodings that the daemon and its stores use.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import net from 'node:net'
import { inflateRawSync } from 'node:zlib'
import { defer } from './index.mjs'

/** The payloads of WebSocket frames, unmasked and joined. */
function payloadsOf(bytes) {
  const payloads = []
  for (let at = 0; at + 2 <= bytes.length;) {
    assert.equal(bytes[at] & 0x70, 0, 'a frame is compressed, or is no frame')
    const [isMasked, short] = [bytes[at + 1] >= 128, bytes[at + 1] & 127]
    const start = at + ({ 126: 4, 127: 10 }[short] ?? 2) + (isMasked ? 4 : 0)
    if (start > bytes.length) break
    const length = short < 126 ? short : short === 126 ? bytes.readUInt16BE(at + 2) : bytes.readUIntBE(at + 4, 6)
    const payload = bytes.subarray(start, (at = start + length))
    payloads.push(isMasked ? payload.map((byte, index) => byte ^ bytes[start - 4 + (index % 4)]) : payload)
  }
  return Buffer.concat(payloads)
}

export class Recorder {
  #connections = []
  #server

  /** Relays to `target.port`, and keeps all that passes. */
  static async start(t, target) {
    const [recorder, ends] = [new Recorder(), []]
    recorder.#server = net.createServer({ noDelay: true }, client => {
      if (target.port === undefined) return client.destroy()
      const [server, connection] = [net.connect({ port: target.port, host: '127.0.0.1', noDelay: true }), { up: [], down: [] }]
      recorder.#connections.push(connection)
      for (const [from, to, chunks] of [[client, server, connection.up], [server, client, connection.down]]) {
        ends.push(from)
        from.on('data', chunk => chunks.push(chunk)).on('error', () => to.destroy()).pipe(to)
      }
    })
    await once(recorder.#server.listen(0, '127.0.0.1'), 'listening')
    defer(t, () => {
      recorder.#server.close()
      for (const end of ends) end.destroy()
    })
    return recorder
  }

  get port() {
    return this.#server.address().port
  }

  get url() {
    return `ws://127.0.0.1:${this.port}`
  }

  /** What has gone `up` or `down`: the payloads of the `frames`, and the `rest`, such as HTTP with its heads and bodies. */
  recorded(direction) {
    const [frames, rest] = [[], []]
    for (const connection of this.#connections) {
      const bytes = Buffer.concat(connection[direction])
      const upgrade = bytes.toString('latin1').search(/\r\nupgrade: websocket\r\n/i)
      const end = upgrade < 0 ? bytes.length : bytes.indexOf('\r\n\r\n', upgrade) + 4
      rest.push(bytes.subarray(0, end))
      frames.push(payloadsOf(bytes.subarray(end)))
    }
    return { frames, rest }
  }
}

/** Reads a LEB128 of up to three bytes, and returns it with the position after it. */
function numberAt(bytes, at) {
  for (let [size, value] = [0, 0]; size < 3; size++) {
    value |= (bytes[at + size] & 127) << (7 * size)
    if (bytes[at + size] < 128) return [value, at + size + 1]
  }
  return [NaN, at]
}

/** Decodes the Huffman coding of docs/internals/formats.md. */
function decodeHuffman(bytes, length) {
  let at = 1
  const next = () => {
    const [size, start] = numberAt(bytes, at)
    return bytes.subarray(start, (at = start + size))
  }
  const table = []
  for (let bits = 1; bits <= 11; bits++) {
    for (const value of next()) if (table.push(...Array(2 ** (11 - bits)).fill([value, bits])) > 2048) return undefined
  }
  if (table.length < 2048) return undefined
  const [content, quarter] = [Buffer.alloc(length), Math.ceil(length / 4)]
  for (let first = 0; first < length; first += quarter) {
    const codes = Buffer.concat([next(), Buffer.alloc(3)])
    for (let [index, bit] = [first, 0]; index < Math.min(first + quarter, length); index++) {
      const [value, bits] = table[(codes.readUIntBE(bit >> 3, 3) >> (13 - (bit & 7))) & 2047]
      content[index] = value
      bit += bits
    }
  }
  return content
}

/** The contents of all that looks like a `packed` part of docs/internals/formats.md, wherever it starts. */
function unpacked(bytes) {
  const [contents, tried] = [[], new Set()]
  for (let at = 0; at < bytes.length; at++) {
    if (bytes[at] === 0) continue
    const [length, next] = numberAt(bytes, at)
    const [size, start] = numberAt(bytes, next)
    if (!(size >= 8 && size < length && start + size <= bytes.length) || tried.has(start)) continue
    tried.add(start)
    const part = bytes.subarray(start, start + size)
    try {
      // The parts of small documents have a single deflate block, with fixed or dynamic codes.
      const content = part[0] === 7 ? decodeHuffman(part, length) : [3, 5].includes(part[0] & 7) && inflateRawSync(part, { chunkSize: 1024 })
      if (content) contents.push(content)
    } catch {
      // It only looked like one.
    }
  }
  return contents
}

/** A text as it is, and in Base64 at each alignment. */
function spellingsOf(text) {
  return [text, ...[0, 1, 2].map(skipped => Buffer.from(text.slice(skipped)).toString('base64').slice(0, -4))]
}

/** The keys of those texts that are in any of the buffers: as they are, compressed, in hexadecimal or in Base64. */
export function search(buffers, texts) {
  const decoded = buffers.flatMap(bytes => [bytes, ...(bytes.toString('latin1').match(/[0-9a-f]{24,}/g) ?? []).map(hex => Buffer.from(hex, 'hex'))])
  const all = decoded.flatMap(bytes => [bytes, ...unpacked(bytes)])
  return Object.keys(texts).filter(key => spellingsOf(texts[key]).some(spelling => all.some(bytes => bytes.includes(spelling))))
}
