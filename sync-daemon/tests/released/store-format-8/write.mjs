// Writes the sample store with the given daemon: node write.mjs DAEMON OUTPUT_DIRECTORY
// Needs yjs, y-websocket, ws, @automerge/automerge-repo and @automerge/automerge-repo-network-websocket.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import { Repo } from '@automerge/automerge-repo'
import { WebSocketClientAdapter } from '@automerge/automerge-repo-network-websocket'
import ws from 'ws'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'

const [program, output] = process.argv.slice(2)
const address = '127.0.0.1:21877'
const data = mkdtempSync(join(tmpdir(), 'sample-'))
const cli = (...args) => execFileSync(program, [...args, '--to', address], { encoding: 'utf8' })
const status = () => fetch(`http://${address}/v1/status`).then(reply => reply.json(), () => null)

async function start() {
  const daemon = spawn(program, ['run', '--listen', address, '--data-dir', data], { stdio: 'ignore' })
  while (!await status()) await sleep(50)
  return async signal => {
    daemon.kill(signal)
    await once(daemon, 'exit')
  }
}

function room(name) {
  const doc = new Y.Doc()
  new WebsocketProvider(`ws://${address}/yjs`, name, doc, { WebSocketPolyfill: ws, disableBc: true, maxBackoffTime: 200 })
  return doc
}

// The first run ends normally, so its edits are in the tables.
let stop = await start()
const repo = new Repo({ network: [new WebSocketClientAdapter(`ws://${address}/automerge-repo`, 200)] })
const board = repo.create({ title: 'in the tables', cards: ['a', 'b'] })
const page = room('page')
page.getText('text').insert(0, 'in the tables')
cli('put', 'notes/tables', 'city=Zürich', 'count=3')
cli('put', 'notes/both', 'first=tables')
cli('put', 'notes/deleted', 'secret=gone')
cli('put', 'notes/deleted-in-log', 'secret=gone')
cli('put', 'n'.repeat(128), 'name=longest')
cli('delete', 'notes/deleted')
// Many small deltas, and enough filler to move the log, have a document compacted.
const typed = room('typed')
for (let n = 0; n < 900; n++) {
  typed.getText('text').insert(n, `${n % 10}`)
  await sleep(10)
}
for (let n = 0; (await status()).compaction.done === 0; n++) {
  cli('put', 'notes/filler', `text=${'x'.repeat(100_000)}${n}`)
  await sleep(100)
}
cli('delete', 'notes/filler')
await sleep(1000)
await stop('SIGTERM')

// The second run is killed, so its edits are only in the log.
stop = await start()
cli('put', 'notes/both', 'second=log')
cli('put', 'notes/log', 'only=log')
cli('put', 'l'.repeat(128), 'name=longest')
cli('delete', 'notes/deleted-in-log')
page.getText('text').insert(13, ' and in the log')
typed.getText('text').insert(900, '!')
board.change(doc => { doc.cards.push('in the log') })
await sleep(5000)
console.log(cli('docs'), board.documentId)
await stop('SIGKILL')
for (const file of ['store.redb', 'store.log', 'store.log2']) {
  writeFileSync(join(output, `${file}.gz`), gzipSync(readFileSync(join(data, file)), { level: 9 }))
}
process.exit(0)
