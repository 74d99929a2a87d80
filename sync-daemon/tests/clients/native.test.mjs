// A backend reads and writes documents in the binary forms of Yjs and Automerge.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import * as Automerge from '@automerge/automerge'
import { generateAutomergeUrl, parseAutomergeUrl } from '@automerge/automerge-repo'
import * as Y from 'yjs'
import { connectRepo, openDocument } from './support/automerge.mjs'
import { Backend } from './support/backend.mjs'
import { Daemon, daemonWithKeys } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, sameState, saved, synced, watchReader, yWebsocket } from './support/yjs.mjs'

const ROOM = 'yjs/room'
const text = doc => doc.getText('t')
const refusal = ({ status, body }) => `${status} ${body.code}`

function withText(string) {
  const doc = new Y.Doc()
  text(doc).insert(0, string)
  return doc
}

/** Edits a document in one transaction, and returns the update. */
function edit(doc, change) {
  let update
  doc.once('update', made => { update = made })
  doc.transact(() => change(text(doc)))
  return update
}

describe('native updates', { concurrency: 4 }, () => {
  test('a posted Yjs update reaches both providers at linked daemons as one transaction', async t => {
    const near = await Daemon.start(t)
    const far = await Daemon.start(t, '--peer', near.url)
    const backend = new Backend(near)
    await backend.post(ROOM, Y.encodeStateAsUpdate(withText('old 😀')))
    const clients = [near, far].flatMap(daemon => [yWebsocket(t, daemon, 'room'), hocuspocus(t, daemon, 'room')])
    const allShow = expected => until(`all show ${expected}`, () => clients.every(({ doc }) => `${text(doc)}` === expected))
    await allShow('old 😀')
    const faults = clients.map(client => watchReader(client, doc => `${text(doc)}` !== 'new 😀' && `saw ${text(doc)}`))

    const doc = await backend.loadYjs(ROOM)
    const update = edit(doc, text => text.applyDelta([{ delete: 3 }, { insert: 'new' }]))
    const first = await backend.post(ROOM, update)
    await allShow('new 😀')
    assert.equal((await backend.post(ROOM, update)).etag, first.etag, 'posting it again changes nothing')
    assert.ok(sameState(await new Backend(far).loadYjs(ROOM), doc))
    assert.deepEqual(faults.flat(), [])
  })

  test('a Yjs update that cannot be applied as a whole changes nothing', async t => {
    const backend = new Backend(await Daemon.start(t))
    const doc = withText('a')
    await backend.post(ROOM, Y.encodeStateAsUpdate(doc))
    const [second, third] = ['b', 'c'].map(letter => edit(doc, text => text.insert(text.length, letter)))
    const withGap = Y.mergeUpdates([Y.encodeStateAsUpdate(withText('other')), third])
    assert.equal(refusal(await backend.tryPost(ROOM, withGap)), '409 missing_dependencies')
    assert.equal(refusal(await backend.tryPost(ROOM, second.subarray(0, -2))), '400 invalid_update')
    for (const v2 of [Y.encodeStateAsUpdateV2(doc), Y.encodeStateAsUpdateV2(new Y.Doc())]) {
      assert.match((await backend.tryPost(ROOM, v2)).body.detail, /Y\.convertUpdateFormatV2ToV1/)
    }
    assert.deepEqual(await backend.json(`doc/${ROOM}`), { t: 'a' })
    await backend.post(ROOM, Y.convertUpdateFormatV2ToV1(Y.encodeStateAsUpdateV2(doc)))
    assert.deepEqual(await backend.json(`doc/${ROOM}`), { t: 'abc' })
  })

  test('deleted Yjs content is handed out only with --yjs-keep-deleted', async t => {
    const backend = new Backend(await Daemon.start(t, '--yjs-keep-deleted', 'yjs/history/'))
    const doc = withText('public secret')
    const updates = [Y.encodeStateAsUpdate(doc), edit(doc, text => text.delete(6, 7))]
    for (const [name, isKept] of [[ROOM, false], ['yjs/history/room', true]]) {
      for (const update of updates) await backend.post(name, update)
      assert.equal((await backend.download(name)).includes('secret'), isKept)
      assert.equal(`${text(await backend.loadYjs(name))}`, 'public')
    }
  })

  test('of several backends that post initial content, one succeeds', async t => {
    const daemon = await Daemon.start(t)
    const client = await synced(hocuspocus(t, daemon, 'room')) // opening the room does not make it exist
    const template = () => Y.encodeStateAsUpdate(withText('template'))
    const answers = await Promise.all([1, 2, 3].map(() => new Backend(daemon).tryPost(ROOM, template(), { 'if-none-match': '*' })))
    assert.deepEqual(answers.map(({ status }) => status).sort(), [201, 412, 412])
    await until('the client has the template', () => text(client.doc).length > 0)
    assert.equal(`${text(client.doc)}`, 'template')
  })

  test('automerge documents, changes and incremental saves reach a repo at a linked daemon', async t => {
    const near = await Daemon.start(t)
    const far = await Daemon.start(t, '--peer', near.url)
    const [backend, url] = [new Backend(near), generateAutomergeUrl()]
    let doc = Automerge.from({ title: 'Plan 😀', items: [] })
    await backend.post(url, Automerge.save(doc))
    const handle = await openDocument(t, far, url)

    const add = item => {
      const before = Automerge.getHeads(doc)
      doc = Automerge.change(doc, draft => { draft.items.push(item) })
      return Automerge.saveSince(doc, before)
    }
    const [first, second] = [add('a'), add('long '.repeat(200))]
    assert.equal(refusal(await backend.tryPost(url, second)), '409 missing_dependencies')
    await backend.post(url, Buffer.concat([second, first]))
    add('compressible '.repeat(200))
    await backend.post(url, Automerge.getLastLocalChange(doc))
    await until('the repo has all items', () => handle.doc().items.length === 3)

    handle.change(draft => { draft.title = 'Final' })
    await until('the daemon has the title', async () => (await near.read(url)).title === 'Final')
    await backend.post(url, Automerge.save(doc))
    assert.deepEqual(Automerge.getHeads(Automerge.load(await backend.download(url))), Automerge.getHeads(handle.doc()))
  })

  test('a Yjs client keeps its id when a backend imports its document, and nobody else may post under it while it is connected', async t => {
    const { daemon, sign } = await daemonWithKeys(t)
    const token = (sub, claims) => sign({ sub, write: ['*'], ...claims })
    const [importer, trusted] = [token('importer'), token('importer', { daemon: true })].map(it => new Backend(daemon, it))
    const doc = withText('old')
    const exported = Y.encodeStateAsUpdate(doc)
    await importer.post(ROOM, exported)
    text(doc).insert(3, ' offline')
    const ada = hocuspocus(t, daemon, 'room', { doc, token: token('ada') })
    await saved(ada)
    const { authors } = await importer.json(`authors/${ROOM}`)
    assert.deepEqual(authors.map(({ subject, role, ranges }) => `${subject} ${role} ${ranges}`), ['ada owner 4,11', 'importer sender 1,3'])

    await importer.post(ROOM, exported)
    const copy = new Y.Doc()
    Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc))
    copy.clientID = doc.clientID
    const later = ['!', '?'].map(mark => edit(copy, text => text.insert(text.length, mark)))
    assert.equal(refusal(await importer.tryPost(ROOM, later[0])), '403 foreign_author')
    assert.deepEqual(await importer.json(`doc/${ROOM}`), { t: 'old offline' })
    await new Backend(daemon, token('ada')).post(ROOM, later[0])
    await trusted.post(ROOM, later[1])
    assert.deepEqual(await importer.json(`doc/${ROOM}`), { t: 'old offline!?' })
  })

  test('an automerge actor continues after an import, and nobody else may post as it', async t => {
    const { daemon, sign } = await daemonWithKeys(t)
    const token = sub => sign({ sub, write: ['*'] })
    const [importer, url] = [new Backend(daemon, token('importer')), generateAutomergeUrl()]
    const old = Automerge.from({ n: 1 })
    await importer.post(url, Automerge.save(old))

    const { repo } = await connectRepo(t, { url: `${daemon.url}/automerge-repo?access_token=${token('ada')}&path=` })
    const offline = Automerge.change(old, draft => { draft.n = 2 })
    const handle = repo.import(Automerge.save(offline), { docId: parseAutomergeUrl(url).documentId })
    const reaches = n => until(`n is ${n}`, async () => (await importer.json(`doc/${url}`)).n === n)
    await reaches(2)
    await until('the repo has synced', () => handle.getSyncInfo(repo.getStorageIdOfPeer(repo.peers[0])))
    handle.change(draft => { draft.n = 3 })
    await reaches(3)

    const forged = Automerge.change(Automerge.clone(handle.doc(), Automerge.getActorId(handle.doc())), draft => { draft.n = 4 })
    assert.equal(refusal(await importer.tryPost(url, Automerge.save(forged))), '403 foreign_author')
    assert.equal((await importer.json(`doc/${url}`)).n, 3)
  })
})
