// The recipes of docs/production/access.md, run as they are printed, with a real OpenID provider and a real client of each protocol.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Repo } from '@automerge/automerge-repo'
import { HocuspocusProviderWebsocket } from '@hocuspocus/provider'
import jwt from 'jsonwebtoken'
import * as Y from 'yjs'
import { open, openWorkspace } from '../../../js/dist/node.js'
import { Adapter } from './support/automerge.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { openIdProvider } from './support/openid.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, saved, Socket, synced, yWebsocket } from './support/yjs.mjs'

const MANUAL = readFileSync(new URL('../../../docs/production/access.md', import.meta.url), 'utf8')
const KEY = 'the-signing-key-of-the-access-tests-0123456789'
const ADMIN = jwt.sign({ sub: 'operator', write: ['*'], sync_admin: true }, KEY)
const USERS = { ada: { groups: ['acme', 'chess'] }, amy: { groups: ['acme'] }, bob: { groups: ['rival', '*', 'acme/'] } }
USERS.max = { groups: Array.from({ length: 400 }, (_, n) => `g${n}`) }
const SECRET = 'confidential'

const block = (heading, language) => MANUAL.split(`\n## ${heading}\n`)[1].split(`\`\`\`${language}\n`)[1].split('```')[0]

function directory(t) {
  const dir = mkdtempSync(join(tmpdir(), 'access-'))
  defer(t, () => rmSync(dir, { recursive: true, force: true, maxRetries: 5 }))
  return dir
}

/** Starts the daemon of a recipe, and signs all users in. */
async function follow(t, heading, { more = [], backendUrl } = {}) {
  const provider = await openIdProvider(t, USERS)
  const keys = join(directory(t), 'keys')
  writeFileSync(keys, KEY)
  const actual = { keys, 'https://id.example': provider.issuer, 'http://127.0.0.1:3000/sync-auth': backendUrl }
  const words = block(heading, 'sh').replaceAll(/\\\n|'/g, '').trim().split(/\s+/).slice(2)
  const flags = [...words.map(word => actual[word] ?? word), ...more]
  const signedIn = await Promise.all(Object.keys(USERS).map(async user => [user, (await provider.signIn(user)).access_token]))
  return { daemon: await Daemon.start(t, ...flags), flags, provider, ...Object.fromEntries(signedIn) }
}

async function call(daemon, token, line, body, type = 'application/json') {
  const [method, path] = line.split(' ')
  const headers = { authorization: `Bearer ${token}`, ...body !== undefined && { 'content-type': type } }
  const response = await fetch(`http://127.0.0.1:${daemon.port}${path}`, { method, headers, body: type === 'application/json' ? JSON.stringify(body) : body })
  return { status: response.status, text: await response.text() }
}

const status = async (...args) => (await call(...args)).status
const content = async (daemon, name) => JSON.parse((await call(daemon, ADMIN, `GET /v1/doc/${name}`)).text)
const listed = async (daemon, token) => JSON.parse((await call(daemon, token, 'GET /v1/docs')).text).docs.map(doc => doc.name)
const textOf = client => client.doc.getText('t').toString()

/** The two Yjs providers. `refusal` is what the app has been told. */
function editors(t, daemon, room, token) {
  const [plain, multiplexed] = [yWebsocket(t, daemon, room, { params: { access_token: token } }), hocuspocus(t, daemon, room, { token })]
  plain.provider.on('connection-close', event => { if (event?.code === 4403) plain.refusal = event.reason })
  multiplexed.provider.on('authenticationFailed', ({ reason }) => { multiplexed.refusal = reason })
  return [plain, multiplexed]
}

/** Opens Hocuspocus rooms on one socket. */
function roomsOnOneSocket(t, daemon, token) {
  const websocketProvider = new HocuspocusProviderWebsocket({ url: `${daemon.url}/hocuspocus`, WebSocketPolyfill: Socket, delay: 100, minDelay: 100, maxDelay: 200 })
  defer(t, () => websocketProvider.destroy())
  return room => {
    const client = hocuspocus(t, daemon, room, { websocketProvider, token })
    client.provider.on('authenticationFailed', ({ reason }) => { client.refusal = reason })
    client.provider.attach()
    return client
  }
}

async function repoOf(t, daemon, token) {
  const adapter = new Adapter(`${daemon.url}/automerge-repo?access_token=${token}`)
  const repo = new Repo({ network: [adapter] })
  defer(t, () => adapter.close())
  await until('the repo has a peer', () => repo.peers.length > 0)
  return repo
}

/** A device with the npm package. */
function device(t, daemon, token) {
  const options = { server: daemon.url, token, directory: directory(t) }
  const opened = async opening => {
    const handle = await opening
    defer(t, () => handle.close())
    return handle
  }
  return { open: name => opened(open({ name, ...options })), workspace: (prefix, more) => opened(openWorkspace({ prefix, ...options, ...more })) }
}

describe('own documents', { concurrency: true }, () => {
  test('each user has a folder', async t => {
    const { daemon, provider, ada, bob } = await follow(t, 'Own documents')
    assert.equal(await status(daemon, ada, 'PUT /v1/doc/notes/ada/a', { n: 1 }), 201)
    assert.equal(await status(daemon, bob, 'GET /v1/doc/notes/ada/a'), 421)
    await Promise.all(editors(t, daemon, 'notes/ada/diary', ada).map(synced))
    const strangers = editors(t, daemon, 'notes/ada/diary', bob)
    await until('the stranger is refused', () => strangers.every(client => client.refusal))
    assert.match((await call(daemon, (await provider.signIn('ada')).id_token, 'GET /v1/docs')).text, /aud claim is \W+web/)
  })

  test('automerge documents are edited by their URLs, and neither listed nor deleted', async t => {
    const { daemon, ada, bob } = await follow(t, 'Own documents')
    const diary = (await repoOf(t, daemon, bob)).create({ n: 1 })
    await until('the document is in the feed', async () => (await call(daemon, ADMIN, 'GET /v1/changes')).text.includes(diary.url))
    ;(await (await repoOf(t, daemon, ada)).find(diary.url)).change(doc => { doc.n = 2 })
    await until('the edit arrives', () => diary.doc().n === 2)
    for (const token of [ada, jwt.sign({ sub: 'ada', write: ['notes/ada/*', 'automerge:*'] }, KEY)]) {
      for (const path of ['/v1/docs', '/v1/changes']) {
        assert.doesNotMatch((await call(daemon, token, `GET ${path}`)).text, /automerge:/)
        assert.match((await call(daemon, token, `GET ${path}?prefix=automerge:`)).text, /sync_list/)
      }
      assert.equal(await status(daemon, token, `DELETE /v1/doc/${diary.url}`), 403)
    }
    const backend = jwt.sign({ write: ['automerge:*'], sync_list: ['*'], sync_delete: ['*'] }, KEY)
    assert.deepEqual(await listed(daemon, backend), [diary.url])
    assert.equal(await status(daemon, backend, `DELETE /v1/doc/${diary.url}`), 200)
  })

  test('a document that is opened by name stays hidden from a workspace, which cannot delete it', async t => {
    const { daemon, ada } = await follow(t, 'Own documents', { more: ['--grant-edit', 'links/*', '--grant-list', 'links/public/*'] })
    for (const name of ['secret', 'other', 'public/a']) await call(daemon, ADMIN, `PUT /v1/doc/links/${name}`, { n: 1 })
    const workspace = await device(t, daemon, ada).workspace('links/')
    await workspace.whenSynced()
    assert.deepEqual(workspace.list().map(doc => doc.name), ['links/public/a'])

    const laptop = device(t, daemon, ada)
    for (const name of ['links/secret', 'links/other']) {
      const doc = await laptop.open(name)
      await doc.whenSynced()
      doc.put('n', doc.get('n') + 1)
      await doc.whenSynced()
      assert.deepEqual(await content(daemon, name), { n: 2 })
    }
    await workspace.delete('links/public/a')
    await assert.rejects(workspace.whenSynced(), /does not allow deleting/)
    assert.deepEqual(await content(daemon, 'links/public/a'), { n: 1 })
    await workspace.discard('links/public/a')
    await workspace.whenSynced()
    await until('the document is back', () => workspace.list().some(doc => doc.name === 'links/public/a' && doc.isDownloaded))
  })
})

describe('team documents', { concurrency: true }, () => {
  test('every route serves the team and nobody else', async t => {
    const { daemon, ada, amy, bob } = await follow(t, 'Team documents')
    const name = 'teams/acme/plan'
    const hash = createHash('sha256').update(SECRET).digest('hex')
    const update = new Y.Doc()
    update.getText('t').insert(0, SECRET)
    // In an order in which each request of the team succeeds.
    const requests = [
      [`PUT /v1/doc/${name}`, { text: SECRET }], [`PUT /v1/initial/${name}2`, { n: 1 }], [`PATCH /v1/doc/${name}`, '{"n":1}', 'application/merge-patch+json'],
      [`POST /v1/doc/yjs/${name}`, Y.encodeStateAsUpdate(update), 'application/octet-stream'],
      [`POST /v1/command/${name}`, { id: 'a', command: { put: [['x', 1]] } }], [`GET /v1/doc/${name}`], [`GET /v1/docs/${name}`], [`GET /v1/authors/${name}`],
      [`POST /v1/versions/${name}`, { name: 'first' }], [`GET /v1/versions/${name}`], [`GET /v1/version/${name}?id=first`], [`GET /v1/diff/${name}?from=first`],
      [`POST /v1/restore/${name}?id=first`], [`DELETE /v1/version/${name}?id=first`],
      [`POST /v1/attachments/${name}`, SECRET, 'text/plain'], [`PUT /v1/attachment/${hash}/${name}`, SECRET, 'text/plain'], [`GET /v1/attachments/${name}`],
      [`GET /v1/attachment/${hash}/${name}`], [`DELETE /v1/attachment/${hash}/${name}`],
      [`POST /v1/messages/yjs/${name}`, { payload: SECRET }], [`GET /v1/messages/yjs/${name}?wait=0`], [`GET /v1/presence/yjs/${name}`],
      [`POST /v1/lease/${name}`], [`GET /v1/lease/${name}`], [`PUT /v1/lease/${name}?fence=1`], [`DELETE /v1/lease/${name}?fence=1`],
      [`DELETE /v1/doc/${name}2`], [`POST /v1/reuse/${name}3`],
    ]
    for (const [index, [line, ...body]] of requests.entries()) {
      const refused = await call(daemon, bob, line, ...body)
      assert.ok([403, 421].includes(refused.status) && !refused.text.includes(SECRET), `${line}: ${refused.status} ${refused.text}`)
      const served = await call(daemon, index % 2 ? ada : amy, line, ...body)
      // The messages of a room are for its backend.
      assert.ok(line.includes('/v1/messages/') ? served.status === 403 : served.status < 300, `${line}: ${served.status} ${served.text}`)
    }

    const { paths } = JSON.parse((await call(daemon, bob, 'GET /v1/openapi.json')).text)
    const routes = Object.entries(paths).flatMap(([path, item]) => Object.keys(item).filter(key => key !== 'parameters').map(method => `${method.toUpperCase()} ${path}`))
    for (const route of routes) {
      if (route.includes('{name}')) assert.ok(requests.some(([line]) => line.startsWith(route.split('{')[0])), `${route} is not tried`)
      else assert.doesNotMatch((await call(daemon, bob, route === 'GET /v1/messages' ? `${route}?wait=0` : route)).text, /acme/, route)
    }
    assert.match((await call(daemon, amy, 'GET /v1/changes')).text, /teams\/acme\/plan/)
    assert.deepEqual(await listed(daemon, ada), [name, `${name}2`, `yjs/${name}`])
  })

  test('every protocol serves the team and nobody else', async t => {
    const { daemon, ada, amy, bob } = await follow(t, 'Team documents')
    const [writer, readers, strangers] = [ada, amy, bob].map(token => editors(t, daemon, 'teams/acme/plan', token))
    writer[1].doc.getText('t').insert(0, SECRET)
    await until('the team has the text', () => readers.every(client => textOf(client) === SECRET))
    await until('the stranger is refused', () => strangers.every(client => client.refusal))
    assert.deepEqual(strangers.map(textOf), ['', ''])

    const plan = await device(t, daemon, ada).open('teams/acme/plan')
    plan.put('text', SECRET)
    await plan.whenSynced()
    for (const [token, names] of [[amy, ['teams/acme/plan']], [bob, []]]) {
      const workspace = await device(t, daemon, token).workspace('teams/')
      await workspace.whenSynced()
      assert.deepEqual(workspace.list().map(doc => doc.name), names)
    }
    await assert.rejects((await device(t, daemon, bob).open('teams/acme/plan')).whenSynced(), { code: 'forbidden' })

    const board = (await repoOf(t, daemon, ADMIN)).create({ text: SECRET })
    await until('the document is stored', async () => await status(daemon, ADMIN, `GET /v1/doc/${board.url}`) === 200)
    await assert.rejects((await repoOf(t, daemon, bob)).find(board.url), /unavailable/)
  })

  test('a Hocuspocus room is closed when a new token does not allow it', async t => {
    const { daemon, ada, amy } = await follow(t, 'Team documents')
    let token = ada
    const client = await synced(roomsOnOneSocket(t, daemon, () => token)('teams/chess/plan'))
    token = amy
    await client.provider.sendToken()
    await until('the token is refused', () => client.refusal)
    client.doc.getText('t').insert(0, 'late')
    const member = await synced(hocuspocus(t, daemon, 'teams/chess/plan', { token: ada }))
    member.doc.getText('t').insert(0, SECRET)
    await saved(member)
    assert.deepEqual([textOf(client), await content(daemon, 'yjs/teams/chess/plan')], ['late', { t: SECRET }])
  })

  test('a user in hundreds of teams syncs one of them', async t => {
    const { daemon, max } = await follow(t, 'Team documents')
    assert.equal(await status(daemon, max, 'PUT /v1/doc/teams/g399/a', { n: 1 }), 201)
    const workspace = await device(t, daemon, max).workspace('teams/')
    await workspace.whenSynced()
    assert.deepEqual(workspace.list().map(doc => doc.name), ['teams/g399/a'])
  })

  test('once a revocation has returned, the user gets nothing more', async t => {
    const { daemon, ada, amy } = await follow(t, 'Team documents', { more: ['--grant-edit', 'automerge:*'] })
    const name = 'teams/acme/plan'
    const [hers, [, his]] = [ada, amy].map(token => editors(t, daemon, name, token))
    const [herDoc, hisDoc] = await Promise.all([ada, amy].map(token => device(t, daemon, token).open(name)))
    const hisBoard = (await repoOf(t, daemon, amy)).create({ text: '' })
    await until('the document is stored', async () => await status(daemon, amy, `GET /v1/doc/${hisBoard.url}`) === 200)
    const herBoard = await (await repoOf(t, daemon, ada)).find(hisBoard.url)
    await Promise.all([...hers.map(synced), synced(his), herDoc.whenSynced(), hisDoc.whenSynced()])
    const { fence } = JSON.parse((await call(daemon, amy, `POST /v1/lease/${name}?ttl=600`)).text)
    const waiting = [`POST /v1/lease/${name}?wait=50&ttl=600`, 'GET /v1/changes?cursor=now&wait=50'].map(line => status(daemon, ada, line))
    await call(daemon, ada, 'GET /v1/docs')

    assert.equal(await status(daemon, ADMIN, 'POST /v1/revocations', { user: 'ada' }), 200)
    his.doc.getText('t').insert(0, SECRET)
    hisDoc.put('text', SECRET)
    hisBoard.change(doc => { doc.text = SECRET })
    await call(daemon, amy, `DELETE /v1/lease/${name}?fence=${fence}`)
    await Promise.all([saved(his), hisDoc.whenSynced()])
    assert.deepEqual(await Promise.all(waiting), [401, 401])
    await until('her clients are refused', () => hers[1].refusal && !hers[0].provider.wsconnected && herDoc.status.error?.code === 'unauthorized')
    assert.deepEqual([...hers.map(textOf), herDoc.get('text'), herBoard.doc().text], ['', '', undefined, ''])
    assert.equal(await status(daemon, amy, `GET /v1/lease/${name}`), 404)
  })
})

/** The app of the third recipe, with a table of shares in memory. */
async function sharingApp(t, more = []) {
  const rows = []
  const db = { sharesOf: (user, document) => rows.filter(row => row.user === user && (document ? document === row.document : !row.isUnlisted)) }
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => server.close().closeAllConnections())
  const site = await follow(t, 'Individually shared documents', { more, backendUrl: `http://127.0.0.1:${server.address().port}/sync-auth` })
  const code = `${block('Individually shared documents', 'js')}; return { syncAuth, shareChanged }`
  const app = new Function('db', 'DAEMON', 'ADMIN_TOKEN', code)(db, `http://127.0.0.1:${site.daemon.port}`, ADMIN)
  const backend = { mostAtOnce: 0, fails: () => false, delayMs: 0 }
  let inProgress = 0
  server.on('request', async (request, response) => {
    backend.mostAtOnce = Math.max(backend.mostAtOnce, ++inProgress)
    await sleep(backend.delayMs)
    inProgress--
    if (backend.fails(request.headers['sync-document'])) response.writeHead(500).end()
    else await app.syncAuth(request, response)
  })
  const share = async (user, document, role) => {
    rows.splice(0, rows.length, ...rows.filter(row => row.user !== user || row.document !== document), ...role ? [{ user, document, role }] : [])
    await app.shareChanged(user, document)
  }
  return { ...site, rows, share, backend }
}

describe('individually shared documents', { concurrency: true }, () => {
  test('the backend decides about each of many documents', async t => {
    const { daemon, rows, share, ada, bob } = await sharingApp(t)
    for (let n = 0; n < 300; n++) rows.push(...['', 'yjs/'].map(kind => ({ user: 'ada', document: `${kind}pages/é ${n}+`, role: n ? 'editor' : 'owner' })))
    const path = n => `/v1/doc/${encodeURIComponent(`pages/é ${n}+`)}`
    await share('bob', 'pages/é 1+', 'viewer')
    await share('bob', 'pages/*', 'owner')
    for (const n of [0, 1, 2]) assert.equal(await status(daemon, ada, `PUT ${path(n)}`, { n }), 201)
    assert.deepEqual([await status(daemon, ada, `DELETE ${path(0)}`), await status(daemon, ada, `DELETE ${path(1)}`)], [200, 403])
    assert.deepEqual([await status(daemon, bob, `GET ${path(1)}`), await status(daemon, bob, `PUT ${path(1)}`, {}), await status(daemon, bob, `GET ${path(2)}`)], [200, 403, 421])
    assert.deepEqual(await listed(daemon, bob), ['pages/é 1+'])

    await synced(hocuspocus(t, daemon, 'pages/é 299+', { token: ada }))
    await synced(yWebsocket(t, daemon, encodeURIComponent('pages/é 299+'), { params: { access_token: ada } }))
    const workspace = await device(t, daemon, ada).workspace('pages/')
    await workspace.whenSynced()
    assert.deepEqual(workspace.list().map(doc => doc.name).toSorted(), ['pages/é 1+', 'pages/é 2+'])

    // A refusal of one document does not affect the next.
    const laptop = device(t, daemon, bob)
    await (await laptop.open('pages/é 1+')).whenSynced()
    await assert.rejects((await laptop.open('pages/é 2+')).whenSynced(), { code: 'forbidden' })
    for (let n = 0; n < 8; n++) {
      rows.push({ user: 'bob', document: `new/${n}`, role: 'editor' })
      const doc = await laptop.open(`new/${n}`)
      doc.put('n', n)
      await doc.whenSynced()
    }
  })

  test('a workspace starts empty, creates a document, and finds those that are shared later', async t => {
    const { daemon, rows, share, ada } = await sharingApp(t)
    const workspace = await device(t, daemon, ada).workspace('pages/')
    await workspace.whenSynced()
    rows.push({ user: 'ada', document: 'pages/new', role: 'owner' })
    const doc = await workspace.open('pages/new')
    doc.put('n', 1)
    await doc.whenSynced()
    await assert.rejects((await workspace.open('pages/other')).whenSynced(), { code: 'forbidden' })

    await call(daemon, ADMIN, 'PUT /v1/doc/pages/1998', { n: 1 })
    for (let n = 0; n < 1998; n++) rows.push({ user: 'ada', document: `pages/${n}`, role: 'editor' })
    await share('ada', 'pages/1998', 'viewer')
    await until('the shared document arrives', () => workspace.list().some(doc => doc.name === 'pages/1998' && doc.isDownloaded))
  })

  test('a workspace is not synced without its listing, and keeps the documents current that the listing omits', async t => {
    const { daemon, rows, share, backend, ada } = await sharingApp(t)
    rows.push({ user: 'ada', document: 'pages/old', role: 'viewer' })
    await call(daemon, ADMIN, 'PUT /v1/doc/pages/old', { n: 1 })
    let listings = 0
    backend.fails = document => document === undefined && ++listings < 3
    const workspace = await device(t, daemon, ada).workspace('pages/', { index: { version: 1, row: doc => doc.get('n') } })
    await workspace.whenSynced()
    assert.deepEqual(workspace.list().map(doc => doc.name), ['pages/old'])

    let shown
    workspace.query({}).subscribe(({ rows }) => { shown = JSON.stringify(rows) })
    rows[0].isUnlisted = true
    await share('ada', 'pages/new', 'viewer')
    await call(daemon, ADMIN, 'PUT /v1/doc/pages/old', { n: 4711 })
    await until('the edit arrives', () => shown?.includes('4711'))
    await workspace.whenSynced()
  })

  test('a refused room opens when it is shared, and closes when its folder is rechecked', async t => {
    const { daemon, rows, share, ada } = await sharingApp(t, ['--grant-write', 'yjs/own'])
    const [own, room] = ['own', 'f/a'].map(roomsOnOneSocket(t, daemon, ada))
    room.doc.getText('t').insert(0, 'waiting')
    await until('the room is refused', () => own.provider.synced && room.refusal)
    await share('ada', 'yjs/f/a', 'editor')
    await saved(room)
    rows.length = 0
    room.refusal = undefined
    assert.equal(await status(daemon, ADMIN, 'POST /v1/recheck', { document: 'yjs/f/*' }), 200)
    await until('the room is refused again', () => room.refusal)
  })

  test('the documents of one connection are decided together', async t => {
    const { daemon, rows, backend, ada } = await sharingApp(t)
    const operator = await repoOf(t, daemon, ADMIN)
    const [names, urls] = [n => `${n}`, () => operator.create({ n: 1 }).url].map(name => Array.from({ length: 20 }, (_, n) => name(n)))
    for (const document of [...names, ...names.map(name => `yjs/${name}`), ...urls]) rows.push({ user: 'ada', document, role: 'editor' })
    await until('the documents are stored', async () => (await listed(daemon, ADMIN)).length === urls.length)
    backend.delayMs = 200
    const [repo, laptop, room] = [await repoOf(t, daemon, ada), device(t, daemon, ada), roomsOnOneSocket(t, daemon, ada)]
    // The listing would otherwise grant the native documents in one answer.
    backend.fails = document => document === undefined
    for (const opening of [
      () => names.map(name => synced(room(name))), () => urls.map(url => repo.find(url)), () => names.map(async name => (await laptop.open(name)).whenSynced()),
    ]) {
      backend.mostAtOnce = 0
      await Promise.all(opening())
      assert.ok(backend.mostAtOnce > 1, `${opening}`)
    }
  })

  test('while the backend fails, what the token allows goes on, and the rest waits without a refusal', async t => {
    const { daemon, rows, backend, ada } = await sharingApp(t, ['--grant-write', 'own/*', '--grant-write', 'yjs/own', '--grant-read', 'yjs/news'])
    for (const document of ['shared', 'yjs/shared']) rows.push({ user: 'ada', document, role: 'editor' })
    backend.fails = () => true
    const [sharedRoom, ownRoom, news] = ['shared', 'own', 'news'].map(roomsOnOneSocket(t, daemon, ada))
    const laptop = device(t, daemon, ada)
    const [sharedDoc, ownDoc] = [await laptop.open('shared'), await laptop.open('own/a')]
    for (const room of [sharedRoom, ownRoom]) room.doc.getText('t').insert(0, 'typed')
    for (const doc of [sharedDoc, ownDoc]) doc.put('n', 1)
    const sharedSync = sharedDoc.whenSynced()
    await Promise.all([saved(ownRoom), synced(news), ownDoc.whenSynced()])
    assert.deepEqual([await status(daemon, ada, 'GET /v1/docs'), await status(daemon, ada, 'GET /v1/doc/own/a')], [503, 200])
    backend.fails = () => false
    await Promise.all([saved(sharedRoom), sharedSync])
    assert.equal(sharedRoom.refusal, undefined)
  })

  test('a withdrawn share ends at once and on other daemons, and spares the other documents', async t => {
    const { daemon, flags, share, ada, bob } = await sharingApp(t)
    const edge = await Daemon.start(t, ...flags, '--peer', daemon.url, '--access-token', jwt.sign({ daemon: true, write: ['*'] }, KEY))
    const operator = await repoOf(t, daemon, ADMIN)
    const board = operator.create({ text: '' })
    await until('the document is stored', async () => await status(daemon, ADMIN, `GET /v1/doc/${board.url}`) === 200)
    const names = ['yjs/plan', 'plan', board.url]
    for (const name of [...names, 'yjs/kept', 'kept']) await Promise.all([share('ada', name, 'owner'), share('bob', name, 'editor')])
    const [[, hers], his, far, kept] = [[daemon, 'plan', ada], [daemon, 'plan', bob], [edge, 'plan', bob], [daemon, 'kept', bob]].map(args => editors(t, ...args))
    const laptop = device(t, daemon, bob)
    const [herDoc, hisDoc, keptDoc] = await Promise.all([device(t, daemon, ada).open('plan'), laptop.open('plan'), laptop.open('kept')])
    const hisBoard = await (await repoOf(t, daemon, bob)).find(board.url)
    hisBoard.change(doc => { doc.text = 'his' })
    await until('his edit arrives', () => board.doc().text === 'his')
    await Promise.all([...[hers, ...his, ...far, ...kept].map(synced), ...[herDoc, hisDoc, keptDoc].map(doc => doc.whenSynced())])
    let drops = 0
    for (const client of [hers, ...kept]) client.provider.on('status', () => drops++)

    for (const name of names) await share('bob', name, undefined)
    hers.doc.getText('t').insert(0, SECRET)
    herDoc.put('text', SECRET)
    board.change(doc => { doc.text = SECRET })
    keptDoc.put('n', 1)
    assert.equal(await status(daemon, bob, 'GET /v1/doc/plan'), 421)
    await until('his clients are refused', () => [...his, ...far].every(client => client.refusal) && hisDoc.status.error?.code === 'forbidden')
    await Promise.all([saved(hers), herDoc.whenSynced(), keptDoc.whenSynced()])
    assert.deepEqual([...his.map(textOf), hisDoc.get('text'), hisBoard.doc().text, drops], ['', '', undefined, 'his', 0])

    await share('bob', 'plan', 'viewer')
    await until('the document is shared again', () => hisDoc.get('text') === SECRET)
  })
})
