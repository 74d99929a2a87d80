// The change feed with real readers: an EventSource, `sync-daemon watch`, and the search example.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual, promisify } from 'node:util'
import { EventSource } from 'eventsource'
import { connectRepo } from './support/automerge.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { Relay } from './support/relay.mjs'
import { until } from './support/wait.mjs'
import { element, hocuspocus, saved, yWebsocket } from './support/yjs.mjs'

const PYTHON = process.env.PYTHON ?? 'python3'
const EXAMPLE = fileURLToPath(new URL('../../../examples/search/search.py', import.meta.url))

const origin = server => server.url.replace('ws:', 'http:')
const route = (daemon, name) => `${origin(daemon)}/v1/doc/${encodeURIComponent(name)}`

/** Writes a document, and returns the answer once that is durable. */
async function put(daemon, name, value) {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(route(daemon, name), { method: 'PUT', headers, body: JSON.stringify(value) })
  const answer = await response.json()
  assert.equal(answer.outcome, 'durable')
  return answer
}

/** Opens an EventSource. `changes` collects what it receives. */
async function subscribe(t, daemon, query) {
  const source = new EventSource(`${origin(daemon)}/v1/changes?${query}`)
  defer(t, () => source.close())
  const changes = []
  source.onmessage = event => changes.push({ ...JSON.parse(event.data), id: event.lastEventId })
  await once(source, 'cursor')
  return { source, changes }
}

/** Runs a program until the test ends, and collects its output. */
function run(t, program, ...args) {
  const child = spawn(program, args)
  const job = { child, out: '', err: '', ended: once(child, 'close'), lines: () => job.out.split('\n').slice(0, -1) }
  child.stdout.setEncoding('utf8').on('data', text => { job.out += text })
  child.stderr.setEncoding('utf8').on('data', text => { job.err += text })
  job.kill = () => child.kill('SIGKILL') && job.ended
  defer(t, job.kill)
  return job
}

/** Starts `watch`, and calls `edit` until it prints something, as the first edits may come before it has started. */
async function watch(t, daemon, args, edit) {
  const job = run(t, daemon.binary, 'watch', '--to', daemon.url, ...args)
  let round = 0
  await until('`watch` prints a change', async () => job.out || (await edit(round++), await sleep(40)))
  return job
}

/** The search example with an index of its own. */
function searchIndex(t) {
  const dir = mkdtempSync(join(tmpdir(), 'sync-daemon-search-'))
  defer(t, () => rmSync(dir, { recursive: true, force: true }))
  const file = join(dir, 'search.db')
  const python = async (...args) => (await promisify(execFile)(PYTHON, args)).stdout
  const dump = 'import json, sqlite3, sys; print(json.dumps(sqlite3.connect(sys.argv[1]).execute("SELECT name, json FROM docs").fetchall()))'
  return {
    follow: (server, ...args) => run(t, PYTHON, EXAMPLE, '--index', file, 'follow', '--daemon', origin(server), ...args),
    search: async (...words) => (await python(EXAMPLE, '--index', file, 'search', '--', ...words)).split('\n').slice(0, -1),
    /** Waits until the index has exactly these documents. */
    equals: expected => until('the index equals the daemon', async () => {
      await sleep(100)
      const rows = existsSync(file) ? JSON.parse(await python('-c', dump, file).catch(() => '[]')) : []
      return isDeepStrictEqual(Object.fromEntries(rows.map(([name, json]) => [name, JSON.parse(json)])), expected)
    }),
  }
}

test('an EventSource resumes after a restart, also before its first change', async t => {
  const daemon = await Daemon.start(t)
  await put(daemon, 'notes/old', { x: 1 })
  const { changes } = await subscribe(t, daemon, 'prefix=notes/&cursor=now')
  // Each write comes while the EventSource waits to reconnect.
  await daemon.restart('SIGKILL')
  const { token } = await put(daemon, 'notes/a', { x: 1 })
  await until('the creation arrives', () => changes.length > 0)
  await daemon.restart('SIGTERM')
  await put(daemon, 'other', { x: 1 })
  await daemon.command('delete', 'notes/old')
  await put(daemon, 'notes/a', { x: 2 })
  await until('the other changes arrive', () => changes.length > 2)

  assert.deepEqual(changes.map(({ change, doc }) => `${change} ${doc}`), ['created notes/a', 'deleted notes/old', 'changed notes/a'])
  assert.equal(changes[0].version, token)
  assert.ok(changes.every(({ id, cursor }) => id === cursor))
})

test('the feed and `watch` report every kind of document, also from another daemon', async t => {
  const near = await Daemon.start(t)
  const far = await Daemon.start(t, '--peer', near.url)
  const { changes } = await subscribe(t, far, '')
  const all = await watch(t, far, ['--json'], n => put(near, 'notes/a', { n }))

  const client = hocuspocus(t, near, 'room')
  const board = client.doc.getMap('board')
  const yjs = await watch(t, far, ['yjs/room'], n => board.set('n', n))
  board.set('title\u001b', 'Plan\u009b')
  await until('the Yjs edit is printed', () => yjs.lines().includes('/board/title\\u{1b} = "Plan\\u{9b}"'))
  yWebsocket(t, near, 'other').doc.getText('text').insert(0, 'hello')

  const handle = (await connectRepo(t, near)).repo.create({ cards: ['a', 'c'] })
  const automerge = await watch(t, far, [handle.url, '--json'], n => handle.change(doc => { doc.n = n }))
  await until('the cards have arrived', async () => (await far.read(handle.url))?.cards)
  handle.change(doc => doc.cards.splice(1, 0, 'b'))
  const splice = { list: '/cards', index: 1, removed: 0, inserted: ['b'] }
  await until('the automerge edit is printed', () => automerge.lines().some(line => isDeepStrictEqual(JSON.parse(line), splice)))
  await near.command('add', '--type', 'counter', 'likes', '5')

  const kinds = { 'notes/a': 'doc', 'yjs/room': 'yjs', 'yjs/other': 'yjs', [handle.url]: 'automerge', likes: 'typed' }
  for (const entries of [() => changes, () => all.lines().map(line => JSON.parse(line))]) {
    await until('every document is reported', () => isDeepStrictEqual(Object.fromEntries(entries().map(({ doc, kind }) => [doc, kind])), kinds))
  }

  // A Yjs deletion does not advance the document's state vector.
  await saved(client)
  const { changes: later } = await subscribe(t, near, 'prefix=yjs/room&cursor=now')
  board.delete('n')
  await until('the removal is reported', () => later.length > 0 && yjs.lines().includes('/board/n removed'))
  await near.command('delete', 'yjs/room')
  assert.deepEqual([await yjs.ended, yjs.err], [[0, null], 'yjs/room was deleted\n'])
  await until('the deletion is reported', () => changes.some(({ doc, change }) => doc === 'yjs/room' && change === 'deleted'))
})

test('`watch --prefix` misses nothing across a crash, and ends quietly when its reader does', async t => {
  const daemon = await Daemon.start(t)
  await put(daemon, 'notes/old', { x: 1 })
  const job = await watch(t, daemon, ['--prefix', 'notes/'], n => put(daemon, 'notes/a', { n }))
  job.child.kill('SIGSTOP')
  await daemon.restart('SIGKILL')
  await put(daemon, 'other', { x: 1 })
  await put(daemon, 'notes/\u202eb', { x: 1 })
  await daemon.command('delete', 'notes/old')
  job.child.kill('SIGCONT')
  await until('the deletion is printed', () => job.out.includes('deleted'))
  const lines = ['created  doc        notes/\\u{202e}b', 'deleted             notes/old']
  assert.deepEqual(job.lines().filter(line => !line.endsWith('notes/a')), lines)

  const first = JSON.parse(await daemon.command('watch', '--from-start', '--json', '--count', '1'))
  const second = JSON.parse(await daemon.command('watch', '--cursor', first.cursor, '--json', '--count', '1'))
  assert.deepEqual([first.doc, second.doc], ['notes/a', 'other'])

  job.child.stdout.destroy()
  await put(daemon, 'notes/c', { x: 1 })
  assert.deepEqual(await job.ended, [141, null])
  assert.doesNotMatch(job.err, /error/)
})

test('the search example finds text, forgets deleted documents, and starts again on another daemon', async t => {
  const [first, second] = await Promise.all([Daemon.start(t), Daemon.start(t)])
  const target = { port: first.port }
  const relay = await Relay.start(t, target)
  const index = searchIndex(t)
  index.follow(relay, '--prefix', 'notes/')
  const docs = { 'notes/a b?#%': { title: 'Oat milk AND tea' }, 'notes/..c': { list: [{ text: 'C++ "tips"\u001b[2J' }] } }
  for (const [name, value] of Object.entries({ ...docs, 'notes/gone': { title: 'milk' }, other: { title: 'milk' } })) await put(first, name, value)
  await index.equals({ ...docs, 'notes/gone': { title: 'milk' } })
  await first.command('delete', 'notes/gone')
  await index.equals(docs)

  assert.deepEqual(await index.search('MILK', 'AND'), ['notes/a b?#%\tOat [milk] [AND] tea'])
  assert.deepEqual(await index.search('c++', '"tips', '*'), ['notes/..c\t[C]++ "[tips]" [2J'])
  assert.deepEqual(await index.search('title: NEAR( -x'), [])

  await put(second, 'notes/new', { title: 'coffee' })
  target.port = second.port
  relay.cut()
  await index.equals({ 'notes/new': { title: 'coffee' } })
})

test('the search example indexes the text of Yjs XML, without its tags', async t => {
  const daemon = await Daemon.start(t)
  const index = searchIndex(t)
  index.follow(daemon)
  const body = yWebsocket(t, daemon, 'page').doc.getXmlFragment('body')
  body.push([element('heading', { level: 1 }, 'Oatmeal'), element('paragraph', {}, 'tea & Vec<String>')])
  body.get(0).get(0).format(0, 3, { bold: true })
  await index.equals({ 'yjs/page': { body: body.toString() } })

  assert.deepEqual(await index.search('oatmeal', 'tea', 'string'), ['yjs/page\t[Oatmeal] [tea] & Vec<[String]>'])
  for (const word of ['heading', 'level', 'paragraph', 'bold']) assert.deepEqual(await index.search(word), [])
})

test('the search example follows the deletion and the reuse of a prefix', async t => {
  const daemon = await Daemon.start(t)
  const index = searchIndex(t)
  index.follow(daemon)
  for (const name of ['old/a', 'old/b', 'older/a']) await put(daemon, name, { n: 1 })
  await index.equals({ 'old/a': { n: 1 }, 'old/b': { n: 1 }, 'older/a': { n: 1 } })
  await daemon.command('delete', '--prefix', 'old/')
  await daemon.command('reuse', '--prefix', 'old/')
  await put(daemon, 'old/b', { n: 2 })
  await index.equals({ 'old/b': { n: 2 }, 'older/a': { n: 1 } })
})

test('no change is missed when the daemon and the reader are killed under load', async t => {
  const [WRITERS, KILLS, WRITES_PER_KILL] = [8, Number(process.env.KILLS ?? 6), 60]
  const daemon = await Daemon.start(t)
  const index = searchIndex(t)
  let reader = index.follow(daemon)

  // Each writer edits a document four times and then moves on, so no later edit makes up for a missed one.
  const acknowledged = new Map()
  let [writes, isWriting] = [0, true]
  const writers = Array.from({ length: WRITERS }, async (_, writer) => {
    for (let n = 0; isWriting; n++) {
      const name = `load/${writer}/${n >> 2}`
      try {
        if (n % 20 < 19) {
          await put(daemon, name, { n })
          acknowledged.set(name, n)
        } else {
          acknowledged.delete(name)
          if (await (await fetch(route(daemon, name), { method: 'DELETE' })).text() === 'durable\n') acknowledged.set(name, 'deleted')
        }
        writes++
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error
        await sleep(50)
      }
    }
  })
  defer(t, () => { isWriting = false })

  // A second reader keeps every entry, to check that no crash takes back what the feed has reported.
  const entries = []
  let cursor = ''
  const readPage = async wait => {
    const page = await (await fetch(`${origin(daemon)}/v1/changes?cursor=${cursor}&wait=${wait}&limit=10000`)).json()
    entries.push(...page.changes)
    cursor = page.cursor
  }
  const recorder = (async () => {
    while (isWriting) await readPage(0.2).catch(() => sleep(20))
  })()

  for (let kill = 0; kill < KILLS; kill++) {
    const goal = writes + WRITES_PER_KILL
    await until('more writes are acknowledged', () => writes >= goal)
    if (kill % 3 !== 0) {
      await reader.kill()
      reader = index.follow(daemon)
    }
    if (kill % 3 !== 1) await daemon.restart('SIGKILL')
  }
  isWriting = false
  await Promise.all([...writers, recorder])
  await readPage(0)

  const { docs } = await (await fetch(`${origin(daemon)}/v1/docs?limit=10000`)).json()
  const contents = {}
  for (const { name, kind } of docs) if (kind !== 'deleted') contents[name] = await daemon.read(name)
  await index.equals(contents)

  const latest = new Map(entries.map(entry => [entry.doc, entry]))
  assert.deepEqual([...latest.keys()].sort(), docs.map(({ name }) => name).sort())
  assert.ok(acknowledged.size >= KILLS * WRITERS)
  for (const [name, n] of acknowledged) {
    assert.ok(n === 'deleted' ? latest.get(name).change === 'deleted' : contents[name].n >= n, name)
  }
  for (const { doc, change, version } of entries) {
    if (change === 'deleted') assert.equal(contents[doc], undefined)
    if (contents[doc] === undefined) continue
    const response = await fetch(`${route(daemon, doc)}?covers=${version}&wait=0`)
    assert.equal(response.status, 200, `${doc} has lost ${version}: ${await response.text()}`)
  }
})
