// Fills an empty database with the given daemon, and prints its dump: node write.mjs DAEMON DATABASE_URL > dump.sql
// Needs pg_dump, psql, yjs and @automerge/automerge.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import * as A from '@automerge/automerge'
import * as Y from 'yjs'

const [program, url] = process.argv.slice(2)
const address = '127.0.0.1:21878'
const cli = (...args) => execFileSync(program, [...args, '--to', address], { encoding: 'utf8' })
const sql = statement => execFileSync('psql', ['-XAt', '-d', url, '-c', statement], { encoding: 'utf8' }).trim()

async function send(method, path, body, type = 'application/octet-stream') {
  const response = await fetch(`http://${address}/v1/${path}`, { method, body, headers: { 'Content-Type': type } })
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
  return response.json()
}

const daemon = spawn(program, ['run', '--listen', address, '--store', url], { stdio: 'ignore' })
process.on('exit', () => daemon.kill('SIGKILL'))
while (!await fetch(`http://${address}/readyz`).then(response => response.ok, () => false)) await sleep(50)

cli('put', 'notes/plain', 'city=Zürich')
cli('versions', 'create', 'notes/plain', 'draft')
cli('put', 'notes/plain', 'count=3')
cli('put', 'notes/deleted', 'secret=gone')
cli('delete', 'notes/deleted')
await send('POST', 'command/visits', JSON.stringify({ id: '1', command: { add: { values: ['5'], type: 'PnCounter' } } }), 'application/json')
const page = new Y.Doc()
page.getText('text').insert(0, 'a page')
await send('POST', 'doc/yjs/page', Y.encodeStateAsUpdate(page))
await send('POST', 'doc/board?kind=automerge', A.save(A.from({ cards: ['a', 'b'] })))
cli('put', 'notes/compacted', 'n=0')
for (let n = 1; n < 515; n++) await send('PATCH', 'doc/notes/compacted', JSON.stringify({ n }), 'application/merge-patch+json')
while (sql("SELECT base_seq FROM sync_documents WHERE name = 'notes/compacted'") === '0') await sleep(50)
cli('put', 'notes/compacted', 'after=true')
await send('POST', 'lease/job?holder=ada&ttl=60')
console.error(await send('GET', 'changes?cursor=now'))
daemon.kill('SIGTERM')
await once(daemon, 'exit')
execFileSync('pg_dump', ['--no-owner', '--no-privileges', url], { stdio: 'inherit' })
