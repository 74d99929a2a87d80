// A backend writes over HTTP while real clients are connected, and the examples of the pages in docs/backend work as typed.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { generateAutomergeUrl } from '@automerge/automerge-repo'
import * as Y from 'yjs'
import { openDocument } from './support/automerge.mjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { PROVIDERS, saved, synced } from './support/yjs.mjs'

function send(daemon, method, name, type, body, headers = {}) {
  return fetch(`http://127.0.0.1:${daemon.port}/v1/doc/${name}`, { method, body, headers: { 'Content-Type': type, ...headers } })
}

const post = (daemon, name, update, headers) => send(daemon, 'POST', name, 'application/octet-stream', update, headers)

/** The update with which a new client appends a text. */
function append(doc, text) {
  const [writer, before] = [new Y.Doc(), Y.encodeStateVector(doc)]
  Y.applyUpdate(writer, Y.encodeStateAsUpdate(doc))
  writer.getText('body').insert(writer.getText('body').length, text)
  return Y.encodeStateAsUpdate(writer, before)
}

test('the examples of the guide print what it shows', async t => {
  const daemon = await Daemon.start(t)
  const page = ['api', 'requests', 'json', 'errors', 'writers'].map(name => readFileSync(new URL(`../../../docs/backend/${name}.md`, import.meta.url), 'utf8')).join('')
  const blocks = [...page.replaceAll('127.0.0.1:7420', `127.0.0.1:${daemon.port}`).matchAll(/^```(sh|js)\n(.*?)^```/gms)]
  assert.ok(blocks.length >= 10)
  for (const [, language, code] of blocks) {
    const [program, ...args] = language === 'sh' ? ['bash', '-ec', code] : [process.execPath, '--input-type=module', '-e', code]
    const { stdout } = await promisify(execFile)(program, args, { cwd: import.meta.dirname, env: { PATH: process.env.PATH } })
    const parts = [...code.matchAll(/(?:^#>| \/\/) (.*)$/gm)].flatMap(([, line]) => line.split('…'))
    assert.ok(parts.length > 0 && parts.every(part => stdout.includes(part)), `${code}\nprinted:\n${stdout}`)
  }
})

for (const [provider, connect] of PROVIDERS) {
  test(`${provider}: an open room gets initial content once, and then updates with a key`, async t => {
    const daemon = await Daemon.start(t)
    const client = connect(t, daemon, 'room')
    await synced(client)
    const templates = [1, 2, 3].map(() => post(daemon, 'yjs/room', append(new Y.Doc(), 'Hello'), { 'If-None-Match': '*' }))
    assert.deepEqual((await Promise.all(templates)).map(response => response.status).sort(), [201, 412, 412])
    const body = client.doc.getText('body')
    await until('the client has the template', () => body.toString() === 'Hello')

    const update = append(client.doc, ', world')
    body.insert(0, '> ')
    assert.equal((await post(daemon, 'yjs/room', update, { 'Idempotency-Key': 'a' })).status, 200)
    await until('the client has the update', () => body.toString() === '> Hello, world')
    await saved(client)
    await daemon.restart('SIGKILL')
    const retry = await post(daemon, 'yjs/room', update, { 'Idempotency-Key': 'a' })
    assert.equal(retry.headers.get('Idempotent-Replayed'), 'true')
    assert.deepEqual(await daemon.read('yjs/room'), { body: '> Hello, world' })
  })
}

test('the token of a repeated update is short, however many clients the document has had', async t => {
  const [daemon, doc] = [await Daemon.start(t), new Y.Doc()]
  for (let client = 1; client <= 500; client++) {
    doc.clientID = client
    doc.getText('body').insert(0, 'x')
  }
  assert.equal((await post(daemon, 'yjs/room', Y.encodeStateAsUpdate(doc))).status, 201)
  const [update, other] = [append(doc, '!'), await Daemon.start(t, '--peer', daemon.url)]
  for (const expected of ['durable', 'unchanged']) {
    const { outcome, token } = await (await post(daemon, 'yjs/room', update)).json()
    assert.equal(outcome, expected)
    const read = await fetch(`http://127.0.0.1:${other.port}/v1/doc/yjs/room?covers=${token}&wait=30`)
    assert.equal((await read.json()).body, 'x'.repeat(500) + '!')
  }
})

test('automerge-repo opens a document that PUT created, and merges a patch with its own edit', async t => {
  const [daemon, url] = [await Daemon.start(t), generateAutomergeUrl()]
  assert.equal((await send(daemon, 'PUT', url, 'application/json', '{"items":[1]}')).status, 201)
  const handle = await openDocument(t, daemon, url)
  handle.change(doc => doc.items.unshift(0))
  const patch = JSON.stringify([{ op: 'add', path: '/items/-', value: 2 }])
  const response = await send(daemon, 'PATCH', url, 'application/json-patch+json', patch, { 'Idempotency-Key': 'a' })
  assert.equal(response.status, 200)
  await until('both have both edits', async () => `${handle.doc().items} ${(await daemon.read(url)).items}` === '0,1,2 0,1,2')
})

test('fetch gets the refusal of a body that it is still sending', async t => {
  const daemon = await Daemon.start(t)
  const response = await send(daemon, 'PUT', 'notes/a', 'application/json', Buffer.alloc(17 << 20, ' '))
  assert.equal((await response.json()).code, 'too_large')
})
