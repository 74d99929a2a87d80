// Webhooks reach a receiver that verifies them with the library of the Standard Webhooks scheme.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { describe, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Webhook } from 'standardwebhooks'
import * as Y from 'yjs'
import { Backend } from './support/backend.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, saved } from './support/yjs.mjs'

const newSecret = () => `whsec_${randomBytes(32).toString('base64')}`
const SECRET = newSecret()
const flags = (url, ...more) => ['--webhook', url, '--webhook-secret', SECRET, '--webhook-debounce', '20ms', ...more]

/** An endpoint that records all requests. `answer` returns a status and headers, or nothing to drop the connection. */
async function receiver(t) {
  const self = { requests: [], answer: () => [204] }
  const server = createServer(async (request, response) => {
    const body = await buffer(request).catch(() => undefined)
    if (!body) return
    const seen = { url: request.url, headers: request.headers, body, ...new Webhook(SECRET).verify(body, request.headers) }
    const answer = await self.answer(seen)
    self.requests.push({ ...seen, status: answer?.[0] })
    if (answer) response.writeHead(...answer).end()
    else request.socket.destroy()
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  defer(t, () => server.close().closeAllConnections())
  self.url = `http://127.0.0.1:${server.address().port}/hook`
  self.accepted = () => self.requests.filter(({ status }) => status === 204)
  /** What a database would hold that applies the accepted requests. */
  self.copy = () => Object.fromEntries(self.accepted().map(({ type, data }) => [data.doc, type === 'document.deleted' ? null : data.content]))
  self.next = (doc, type) => until(`${doc} is ${type}`, () => self.accepted().find(seen => seen.data.doc === doc && seen.type === `document.${type}`))
  return self
}

async function put(daemon, name, content) {
  const request = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify(content) }
  const response = await fetch(`http://127.0.0.1:${daemon.port}/v1/doc/${encodeURIComponent(name)}`, request)
  assert.ok(response.ok, await response.text())
}

async function metric(daemon, name, labels = '') {
  const text = await (await fetch(`http://127.0.0.1:${daemon.port}/metrics`)).text()
  return Number(new RegExp(`^sync_daemon_webhook_${name}\\{.*${labels}.*\\} (\\d+)$`, 'm').exec(text)[1])
}

/** An update in which each of these Yjs clients sets a key of its own. */
const writtenBy = clients => Y.mergeUpdates(clients.map(client => {
  const doc = new Y.Doc()
  doc.clientID = client
  doc.getMap('seen').set(`${client}`, true)
  return Y.encodeStateAsUpdate(doc)
}))

describe('webhooks', { concurrency: true }, () => {
  test('all version tokens of a room with 1,000 writers are short, and another daemon waits for them', async t => {
    const [plain, full, name] = [await receiver(t), await receiver(t), 'yjs/busy']
    const [daemon, other] = [await Daemon.start(t, ...flags(plain.url)), await Daemon.start(t, ...flags(full.url, '--webhook-content'))]
    const [here, there] = [new Backend(daemon), new Backend(other)]
    const inFeed = async () => (await here.json('changes')).changes[0].version
    const status = async token => (await fetch(`http://127.0.0.1:${other.port}/v1/doc/${name}?wait=0&covers=${token}`)).status
    const clients = (first, length) => Array.from({ length }, (_, index) => first + index)

    // The daemons are not linked, so the other one is behind until it gets the same update.
    for (const update of [clients(1, 1000), [2000], clients(3000, 20)].map(writtenBy)) {
      const tokens = [(await here.post(name, update)).body.token, (await here.post(name, update)).body.token]
      const version = await inFeed()
      tokens.push(version, (await here.json(`docs/${name}`)).version, (await here.saveVersion(name, version.slice(-60))).body.version)
      for (const token of tokens) {
        assert.ok(token.length < 1024, token)
        assert.equal(await status(token), 503, token)
      }
      const waiting = other.command('get', name, '--covers', version)
      await there.post(name, update)
      assert.deepEqual(JSON.parse(await waiting), await daemon.read(name))
      for (const token of tokens) assert.equal(await status(token), 200, token)

      const reported = endpoint => until('the version is reported', () => endpoint.accepted().find(({ data }) => data.version === version))
      assert.equal((await reported(plain)).headers['webhook-id'], (await reported(full)).headers['webhook-id'])
      // Either way, the log is checkpointed, and the feed is then read from the tables.
      await daemon.restart(update.length > 100 ? 'SIGTERM' : 'SIGKILL')
      assert.deepEqual([await inFeed(), (await here.json(`docs/${name}`)).version], [version, version])
    }
    assert.equal(new Set(plain.accepted().map(({ headers }) => headers['webhook-id'])).size, 3)
  })

  test('existing, changed and deleted documents with the prefixes are reported, signed with every secret', async t => {
    const [endpoint, daemon, otherSecret] = [await receiver(t), await Daemon.start(t), newSecret()]
    await put(daemon, 'notes/"ü"', { title: 'old 🌍' })
    await put(daemon, 'private/a', { title: 'hidden' })
    await daemon.stop('SIGTERM')
    const url = `${endpoint.url.replace('//', '//ada:pass%20word@')}?code=query-secret`
    await daemon.start(flags(url, '--webhook-secret', otherSecret, '--webhook-prefix', 'notes/,yjs/*', '--webhook-content'))

    const created = await endpoint.next('notes/"ü"', 'created')
    const { version, changed_ms } = created.data
    const anonymous = { changed_ms, changed_by: [], changed_by_others: true }
    assert.deepEqual(created.data, { doc: 'notes/"ü"', kind: 'doc', version, ...anonymous, content: { title: 'old 🌍' } })
    assert.equal(new Date(created.timestamp).toISOString(), created.timestamp.replace('Z', '.000Z'))
    assert.deepEqual([created.url, created.headers.authorization], ['/hook?code=query-secret', `Basic ${btoa('ada:pass word')}`])
    new Webhook(otherSecret).verify(created.body, created.headers)
    assert.throws(() => new Webhook(newSecret()).verify(created.body, created.headers), /No matching signature/)

    await put(daemon, 'notes/"ü"', { title: 'new' })
    const changed = await endpoint.next('notes/"ü"', 'changed')
    assert.notEqual(changed.headers['webhook-id'], created.headers['webhook-id'])
    assert.deepEqual(JSON.parse(await daemon.command('get', 'notes/"ü"', '--covers', changed.data.version)), changed.data.content)
    await daemon.command('delete', 'notes/"ü"')
    await endpoint.next('notes/"ü"', 'deleted')

    const client = hocuspocus(t, daemon, 'room')
    client.doc.getText('body').insert(0, 'from Yjs')
    await saved(client)
    assert.equal((await endpoint.next('yjs/room', 'created')).data.kind, 'yjs')
    assert.deepEqual(endpoint.copy(), { 'notes/"ü"': null, 'yjs/room': { body: 'from Yjs' } })
  })

  test('a deleted prefix is reported once, also to an endpoint for a part of it', async t => {
    const endpoint = await receiver(t)
    const daemon = await Daemon.start(t, ...flags(endpoint.url, '--webhook-prefix', 'teams/acme/', '--webhook-content'))
    await put(daemon, 'teams/acme/a', {})
    await endpoint.next('teams/acme/a', 'created')
    for (const prefix of ['other/', 'teams/']) await daemon.command('delete', '--prefix', prefix)
    await daemon.command('reuse', '--prefix', 'teams/')
    await put(daemon, 'teams/acme/b', {})
    await endpoint.next('teams/acme/b', 'created')
    assert.deepEqual(endpoint.accepted().map(({ type, data }) => `${type} ${data.doc}`),
      ['document.created teams/acme/a', 'prefix.deleted teams/', 'document.created teams/acme/b'])
  })

  test('an outage and SIGKILL lose no change, and a retry keeps its id', async t => {
    const endpoint = await receiver(t)
    const daemon = await Daemon.start(t, ...flags(`${endpoint.url}?code=query-secret`, '--webhook-content'))
    const expected = {}
    const write = (from, to, round) => Promise.all(Array.from({ length: to - from }, (_, n) => put(daemon, `d/${from + n}`, expected[`d/${from + n}`] = { round })))

    endpoint.answer = () => undefined
    await write(0, 60, 1)
    await until('failures are reported', async () => await metric(daemon, 'failing_documents') > 0 && await metric(daemon, 'backlog_documents') === 60)
    assert.ok(await metric(daemon, 'deliveries_total', 'no_response') > 0)
    await write(40, 100, 2)
    await daemon.restart('SIGKILL')

    // The daemon is killed again with requests in flight, which the endpoint then fails.
    let held = 0
    const killed = until('requests are in flight', () => held > 1).then(() => daemon.stop('SIGKILL'))
    endpoint.answer = () => ++held % 2 ? [204] : killed.then(() => [500])
    await killed
    endpoint.answer = () => [204]
    await daemon.start()
    await until('the copy is complete', () => Object.entries(expected).every(([doc, { round }]) => endpoint.copy()[doc]?.round === round))
    await until('the backlog is empty', async () => await metric(daemon, 'backlog_documents') === 0)
    assert.deepEqual(endpoint.copy(), expected)

    const contents = new Set(endpoint.requests.map(({ data }) => JSON.stringify(data)))
    assert.ok(contents.size < endpoint.requests.length)
    assert.equal(new Set(endpoint.requests.map(({ headers }) => headers['webhook-id'])).size, contents.size)
    assert.match(daemon.log, /a webhook request has failed.*\/hook /)
    assert.ok(!daemon.log.includes('query-secret') && !daemon.log.includes(SECRET.slice(6)))
  })

  test('a redirected document holds up no other, and only it is sent again after SIGKILL', async t => {
    const endpoint = await receiver(t)
    endpoint.answer = ({ data }) => data.doc === 'bad' ? [307, { location: '/elsewhere' }] : [204]
    const daemon = await Daemon.start(t, ...flags(endpoint.url))
    await put(daemon, 'bad', { n: 1 })
    await put(daemon, 'good', { n: 1 })
    assert.equal((await endpoint.next('good', 'created')).data.content, undefined)
    await until('only one is left', async () => await metric(daemon, 'failing_documents') === 1 && await metric(daemon, 'backlog_documents') === 1)
    // Progress is saved between two updates of the metrics.
    const age = await metric(daemon, 'backlog_age_seconds')
    await until('the metrics are updated', async () => await metric(daemon, 'backlog_age_seconds') > age)

    await daemon.stop('SIGKILL')
    endpoint.answer = () => [204]
    await daemon.start()
    await endpoint.next('bad', 'created')
    await until('the backlog is empty', async () => await metric(daemon, 'backlog_documents') === 0)
    assert.deepEqual(endpoint.accepted().map(({ data }) => data.doc), ['good', 'bad'])
    assert.deepEqual(new Set(endpoint.requests.map(({ url }) => url)), new Set(['/hook']))
  })

  test('--webhook-skip-existing skips only what was there at the first start', async t => {
    const [endpoint, daemon] = [await receiver(t), await Daemon.start(t)]
    await put(daemon, 'old', { n: 1 })
    await daemon.stop('SIGTERM')
    endpoint.answer = () => undefined
    await daemon.start(flags(endpoint.url, '--webhook-skip-existing'))
    await put(daemon, 'new', { n: 1 })
    await daemon.stop('SIGKILL')
    endpoint.answer = () => [204]
    await daemon.start()
    await endpoint.next('new', 'created')
    assert.ok(endpoint.requests.every(({ data }) => data.doc === 'new'))
  })

  test('the receiver of the manual prints what the manual says', async t => {
    const page = readFileSync(new URL('../../../docs/backend/webhooks.md', import.meta.url), 'utf8')
    const block = language => new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'ms').exec(page)[1]
    const dir = mkdtempSync(join(tmpdir(), 'webhook-receiver-'))
    defer(t, () => rmSync(dir, { recursive: true, maxRetries: 5 }))
    symlinkSync(fileURLToPath(new URL('node_modules', import.meta.url)), join(dir, 'node_modules'), 'junction')
    writeFileSync(join(dir, 'webhook-secret'), `${newSecret()}\n`)
    writeFileSync(join(dir, 'receiver.mjs'), `${block('js').replace('3000', '0')}.on('listening', function () { console.log(this.address().port) })`)
    const child = spawn(process.execPath, ['receiver.mjs'], { cwd: dir, stdio: ['ignore', 'pipe', 'inherit'] })
    defer(t, () => child.kill())
    let output = ''
    child.stdout.setEncoding('utf8').on('data', text => { output += text })
    const [port] = await until('the receiver listens', () => /\d+(?=\n)/.exec(output))

    const words = /--webhook .*/.exec(block('sh'))[0].replace('3000', port).split(' ')
    const daemon = await Daemon.start(t, ...words.map(word => word === 'webhook-secret' ? join(dir, word) : word))
    await daemon.command('put', 'notes/a', 'title=hello')
    await until('the receiver prints the change', () => output.endsWith(block('text')))
  })
})
