// Restoring a version of a Yjs document is an edit that real clients merge.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { inspect } from 'node:util'
import * as Y from 'yjs'
import { Backend } from './support/backend.mjs'
import { Daemon } from './support/daemon.mjs'
import { Random } from './support/random.mjs'
import { until } from './support/wait.mjs'
import { element, hocuspocus, sameState, saved, synced, watchReader, yWebsocket } from './support/yjs.mjs'

const ROOM = 'yjs/room'
const roots = doc => [doc.getText('text'), doc.getArray('array'), doc.getMap('map'), doc.getXmlFragment('xml')]

/** All that an app can read of a value. Plain values are printed, so the order of their keys counts. */
function content(value) {
  const entries = object => Object.fromEntries(Object.entries(object).map(([key, entry]) => [key, content(entry)]))
  const type = value?.constructor
  if (value instanceof Y.Text) return { type, attributes: entries(value.getAttributes()), runs: runs(value) }
  if (value instanceof Y.Map) return { type, entries: entries(Object.fromEntries(value.entries())) }
  if (value instanceof Y.XmlElement) return { name: value.nodeName, attributes: entries(value.getAttributes()), children: value.toArray().map(content) }
  if (value instanceof Y.AbstractType) return { type, children: value.toArray().map(content) }
  return value instanceof Y.Doc ? `subdocument ${value.guid}` : inspect(value, { depth: null })
}

/** Each character or embed of a text, with its formatting. */
function runs(text) {
  const parts = insert => typeof insert === 'string' ? [...insert] : [content(insert)]
  return text.toDelta().flatMap(({ insert, attributes }) => parts(insert).map(part => [part, attributes ?? {}]))
}

const contents = doc => roots(doc).map(content)

/**
 * The contents, with every emoji cut in two. Yjs cuts one when a client formats half of it, and sends no update if the format
 * changes nothing, so that client alone has the halves.
 */
function withCutEmoji(doc) {
  const cut = value => {
    if (value?.constructor === Object) {
      const isEmoji = ([part]) => typeof part === 'string' && part.length === 2
      const halves = run => isEmoji(run) ? [['\ufffd', run[1]], ['\ufffd', run[1]]] : [cut(run)]
      return Object.fromEntries(Object.entries(value).map(([key, entry]) => [key, key === 'runs' ? entry.flatMap(halves) : cut(entry)]))
    }
    return Array.isArray(value) ? value.map(cut) : value
  }
  return cut(contents(doc))
}

/** Saves a document as a version, makes a change, restores the version, and applies the result to the document. */
async function changeAndRestore(backend, name, doc, change) {
  await backend.post(name, Y.encodeStateAsUpdate(doc))
  await backend.saveVersion(name, 'before')
  change()
  await backend.post(name, Y.encodeStateAsUpdate(doc))
  await backend.restore(name, 'before')
  Y.applyUpdate(doc, await backend.download(name))
}

/** Makes one random edit in a random type of the document. */
function randomEdit(random, doc) {
  const plain = () => random.pick([1, -2.5, 'x', null, true, [10n], { z: 1, a: [{}], m: 2 }, new Uint8Array([1, 2])])
  const nested = () => random.pick([() => new Y.Map([['k', plain()]]), () => Y.Array.from([1, 2]), () => new Y.Text('abc'), () => new Y.Doc()])()
  const value = () => random.pick([plain, nested])()
  const format = () => random.pick([{ bold: true }, { bold: null }, { link: { href: 'a' } }, { link: { href: 'b' }, bold: true }])
  const children = type => type instanceof Y.Text ? type.toDelta().map(({ insert }) => insert) : type instanceof Y.Map ? [...type.values()] : type.toArray()
  const within = type => [type, ...children(type).filter(child => child instanceof Y.AbstractType).flatMap(within)]

  const type = random.pick(within(random.pick(roots(doc))))
  const [key, at] = [random.pick(['a', 'b', 'c']), random.below((type.length ?? 0) + 1)]
  const length = random.below(Math.min(4, (type.length ?? 0) - at) + 1)
  const remove = () => type.delete(at, length)
  if (type instanceof Y.Map) {
    random.pick([() => type.set(key, value()), () => type.set(key, value()), () => type.delete(key)])()
  } else if (type instanceof Y.Text) {
    const insert = () => type.insert(at, random.pick(['a', 'word ', 'é😀', '👩‍👧']), random.pick([undefined, format()]))
    const embed = () => type.insertEmbed(at, random.pick([{ image: 'a.png' }, new Y.Map([['k', 1]])]))
    random.pick([insert, insert, remove, embed, () => type.format(at, length, format())])()
  } else if (type instanceof Y.Array) {
    random.pick([() => type.insert(at, [value(), value()]), remove])()
  } else {
    const insert = () => type.insert(at, [random.pick([element('p', { id: key }, 'text'), new Y.XmlText('more')])])
    const attributes = type instanceof Y.XmlElement ? [() => type.setAttribute(key, plain()), () => type.removeAttribute(key)] : []
    random.pick([insert, insert, remove, ...attributes])()
  }
}

describe('restoring a Yjs version', { concurrency: 4 }, () => {
  test('connected clients get one transaction, and carets and offline edits in unchanged parts survive', async t => {
    const near = await Daemon.start(t)
    const far = await Daemon.start(t, '--peer', near.url)
    const backend = new Backend(near)
    const writer = await synced(hocuspocus(t, near, 'room'))
    const text = writer.doc.getText('text')
    text.insert(0, 'one two three')
    await saved(writer)
    await backend.saveVersion(ROOM, 'good')
    text.applyDelta([{ insert: 'spam ' }, { retain: 4 }, { delete: 4 }, { retain: 5, attributes: { bold: true } }])
    const reader = yWebsocket(t, far, 'room')
    await until('the reader has the spam', () => sameState(reader.doc, writer.doc))
    const caret = Y.createRelativePositionFromTypeIndex(text, 'spam one th'.length)
    const offline = await backend.loadYjs(ROOM)
    offline.getText('text').insert('spam on'.length, '!')

    const good = [{ insert: 'one two three' }]
    const isGood = doc => inspect(doc.getText('text').toDelta()) === inspect(good)
    const faults = watchReader(reader, doc => !isGood(doc) && `saw ${doc.getText('text')}`)
    await backend.restore(ROOM, 'good')
    await until('both have the old text', () => isGood(reader.doc) && isGood(writer.doc))
    assert.deepEqual(faults, [])
    assert.equal(Y.createAbsolutePositionFromRelativePosition(caret, writer.doc).index, 'one two th'.length)

    yWebsocket(t, far, 'room', { doc: offline })
    await until('all agree', () => sameState(offline, writer.doc) && sameState(offline, reader.doc))
    assert.deepEqual(text.toDelta(), [{ insert: 'on!e two three' }])
  })

  test('values come back exactly as they were written', async t => {
    const doc = new Y.Doc()
    const [text, array, map, xml] = roots(doc)
    const object = { zebra: 1, apple: { y: 1, x: 2, w: 3 }, mango: undefined, kiwi: -0 }
    array.push([[2n ** 60n, 5n], 2 ** 40, 0.1, NaN, object, new Uint8Array([0, 255]), new Y.Doc({ guid: 'sub', autoLoad: true })])
    text.insert(0, 'link', { link: { title: 't', href: 'h', rel: 'r' } })
    text.insertEmbed(2, { video: 'v', alt: 'half a pair: \ud83d' })
    map.set('hook', new Y.XmlHook('name')).set('key', object)
    xml.push([element('Table', { rows: 2, style: object }, 'cell')])
    const before = inspect(contents(doc).map(({ runs }) => runs), { depth: null })
    const expected = contents(doc)
    await changeAndRestore(new Backend(await Daemon.start(t)), ROOM, doc, () => {
      for (const type of [text, array, xml]) type.delete(0, type.length)
      map.clear()
    })
    assert.deepEqual(contents(doc), expected)
    assert.equal(inspect(contents(doc).map(({ runs }) => runs), { depth: null }), before, 'the keys of marks keep their order')
  })

  test('an emoji that a later edit has cut in two comes back whole', async t => {
    const backend = new Backend(await Daemon.start(t))
    const cuts = [text => text.delete(1, 1), text => text.delete(2, 1), text => text.insert(2, 'x'), text => text.delete(2, 2)]
    for (const [index, cut] of cuts.entries()) {
      const doc = new Y.Doc()
      doc.getText('text').insert(0, 'a😀😁b')
      await changeAndRestore(backend, `yjs/${index}`, doc, () => cut(doc.getText('text')))
      assert.equal(`${doc.getText('text')}`, 'a😀😁b')
    }
  })

  test('the start of a text comes back in place after several items were inserted into an emoji', async t => {
    const doc = new Y.Doc()
    const text = doc.getText('text')
    const backend = new Backend(await Daemon.start(t))
    text.insert(0, 'a😀b')
    await backend.post(ROOM, Y.encodeStateAsUpdate(doc))
    text.insert(2, 'x')
    text.insert(0, 'first')
    const before = text.toDelta()
    await changeAndRestore(backend, ROOM, doc, () => {
      text.insert(7, 'new', { bold: true })
      text.delete(0, 1)
    })
    assert.deepEqual(text.toDelta(), before)
  })

  test('any version of a random history can be restored, and restoring it again writes nothing', async t => {
    const random = new Random(t)
    const backend = new Backend(await Daemon.start(t))
    const clients = [new Y.Doc(), new Y.Doc({ gc: false }), new Y.Doc()]
    for (const [index, doc] of clients.entries()) doc.clientID = 3 * random.below(2 ** 30) + index
    const pull = async doc => Y.applyUpdate(doc, await backend.download(ROOM))
    const versions = []
    clients[0].getText('text').insert(0, 'start')
    await backend.post(ROOM, Y.encodeStateAsUpdate(clients[0]))
    for (let round = 0; round < Number(process.env.ROUNDS ?? 15); round++) {
      for (const doc of random.shuffled(clients)) {
        for (let edits = 1 + random.below(8); edits > 0; edits--) randomEdit(random, doc)
        if (random.below(4) > 0) await backend.post(ROOM, Y.encodeStateAsUpdate(doc))
        if (random.below(2) > 0) await pull(doc)
      }
      await backend.saveVersion(ROOM, `v${round}`)
      versions.push(contents(await backend.loadYjs(ROOM)))

      const connected = await backend.loadYjs(ROOM)
      roots(connected)
      const target = random.pick([random.below(versions.length), Math.max(0, round - 1)])
      const { etag } = await backend.restore(ROOM, `v${target}`)
      await pull(connected)
      assert.deepEqual(contents(connected), versions[target])
      assert.deepEqual(contents(await backend.loadYjs(ROOM)), versions[target])
      assert.equal((await backend.restore(ROOM, `v${target}`)).etag, etag)
      if (random.below(2) > 0) await backend.restore(ROOM, `v${round}`)
    }
    for (const doc of clients) await backend.post(ROOM, Y.encodeStateAsUpdate(doc))
    const merged = withCutEmoji(await backend.loadYjs(ROOM))
    for (const doc of clients) {
      await pull(doc)
      assert.deepEqual(withCutEmoji(doc), merged)
    }
  })
})
