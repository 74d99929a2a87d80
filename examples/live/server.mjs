// A small server for Hocuspocus clients and one document. It has a bug: it acknowledges an edit at once, but stores it
// two seconds later. With --store-first, it is correct as long as the machine itself keeps running.
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as decoding from 'lib0/decoding'
import * as encoding from 'lib0/encoding'
import { WebSocketServer } from 'ws'
import { messageYjsSyncStep1, readSyncMessage, writeSyncStep1, writeUpdate } from 'y-protocols/sync'
import * as Y from 'yjs'

const [SYNC, SYNC_REPLY, SYNC_STATUS] = [0, 4, 8]
const file = join(process.env.DATA_DIR ?? '.', 'notes.yjs')
const doc = new Y.Doc()
if (existsSync(file)) Y.applyUpdate(doc, readFileSync(file))

function store() {
  writeFileSync(`${file}.new`, Y.encodeStateAsUpdate(doc))
  renameSync(`${file}.new`, file)
}

/** @param {number} type @param {(encoder: encoding.Encoder) => void} writeBody */
function message(type, writeBody) {
  return encoding.encode((encoder) => {
    encoding.writeVarString(encoder, 'notes')
    encoding.writeVarUint(encoder, type)
    writeBody(encoder)
  })
}

const server = new WebSocketServer({ host: '127.0.0.1', port: Number(process.env.PORT) })
doc.on('update', (update) => server.clients.forEach((client) => client.send(message(SYNC, (encoder) => writeUpdate(encoder, update)))))
server.on('connection', (socket) => {
  socket.on('error', () => socket.terminate())
  socket.on('message', (/** @type {Buffer} */ bytes) => {
    const decoder = decoding.createDecoder(bytes)
    decoding.readVarString(decoder)
    if (![SYNC, SYNC_REPLY].includes(decoding.readVarUint(decoder))) return
    let kind
    const reply = message(SYNC, (encoder) => (kind = readSyncMessage(decoder, encoder, doc, socket)))
    if (kind === messageYjsSyncStep1) {
      socket.send(reply)
      socket.send(message(SYNC, (encoder) => writeSyncStep1(encoder, doc)))
      return
    }
    if (process.argv.includes('--store-first')) store()
    else setTimeout(store, 2000)
    socket.send(message(SYNC_STATUS, (encoder) => encoding.writeVarUint(encoder, 1)))
  })
})
