// The schemas of tagged unions and of attachments, which must not mix when they merge.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { Doc, open, schema as s, UndoManager } from '@sync-daemon/crdt'
import { concurrently } from './support/concurrently.mjs'
import { defer } from './support/index.mjs'

// `label` and `size` have another type in each variant.
const variants = {
  note: s.object({ label: s.text(), size: s.counter() }),
  link: s.object({ label: s.string(), size: s.string(), url: s.string() }),
  poll: s.object({ label: s.text(), options: s.set(s.string()), history: s.log(s.string()) }),
}
const Block = s.union('type', variants)
const fields = { main: Block, extra: s.optional(Block), blocks: s.list(Block), byName: s.record(Block) }

const NOTE = { type: 'note', label: 'Tea', size: 1 }
const LINK = { type: 'link', label: 'Shop', size: 'large', url: 'shop.example' }
const POLL = { type: 'poll', label: 'Lunch?', options: ['no', 'yes'], history: ['asked'] }
const VIDEO = { type: 'video', label: 7, clips: [{ from: 1 }], tags: [], crop: {} }
const UNKNOWN = { type: null, unknown: VIDEO }

const WRITERS = {
  put: (page, key, value) => page.put(key, value),
  reconcile: (page, key, value) => page.reconcile({ ...page.toJSON(), [key]: value }),
}
const ROOTS = { plain: fields => s.object(fields), declared: fields => s.declared(s.object(fields)) }

for (const [kind, rootOf] of Object.entries(ROOTS)) describe(`a union in a ${kind} schema`, () => {
  const Page = rootOf(fields)
  function pageWith(content) {
    const doc = new Doc()
    for (const [key, value] of Object.entries(content)) doc.as(Page).put(key, value)
    return doc
  }

  for (const [name, write] of Object.entries(WRITERS)) {
    for (const key of ['main', 'extra']) {
      for (const [state, start] of Object.entries({ absent: {}, present: { [key]: NOTE } })) {
        test(`of two variants that ${name} writes to the ${state} key ${key}, one wins as a whole`, () => {
          const merged = concurrently(pageWith(start), Page, page => write(page, key, LINK), page => write(page, key, POLL))
          const stored = merged.untyped.get(key)
          assert.deepEqual(stored, stored.type === 'link' ? LINK : POLL)
        })
      }
    }

    test(`a switch by ${name} gets nothing of a concurrent edit`, () => {
      const edit = page => page.at('main').as('note').at('label').insert(0, 'Green ')
      const merged = concurrently(pageWith({ main: NOTE }), Page, page => write(page, 'main', POLL), edit)
      assert.deepEqual(merged.untyped.get('main'), POLL)
    })

    test(`${name} gives equal keys the type of their own variant`, () => {
      const doc = new Doc()
      write(doc.as(Page), 'blocks', [NOTE, LINK, POLL])
      assertTypes(doc, Page)
    })

    test(`${name} keeps a variant of a newer app`, () => {
      const doc = new Doc()
      doc.put('blocks', [VIDEO, NOTE])
      const page = doc.as(Page)
      assert.deepEqual(page.get('blocks'), [UNKNOWN, NOTE])
      write(page, 'blocks', [LINK, ...structuredClone(page.get('blocks')).reverse()])
      assert.deepEqual(doc.get('blocks'), [LINK, NOTE, VIDEO])
    })
  }

  test('initial content has the types of its variants', () => {
    const doc = new Doc()
    doc.initialize({ blocks: [NOTE, LINK, { ...POLL, history: [] }] }, Page)
    assertTypes(doc, Page)
  })

  test('edits inside one variant merge', () => {
    const merged = concurrently(
      pageWith({ main: NOTE }),
      Page,
      page => WRITERS.reconcile(page, 'main', { ...NOTE, label: 'Tea time', size: 2 }),
      page => page.at('main').as('note').reconcile({ label: 'Green Tea', size: 3 }),
    )
    assert.deepEqual(merged.get('main'), { type: 'note', label: 'Green Tea time', size: 4 })
  })

  test('an element without an id that two users switch becomes two whole elements', () => {
    const switchTo = block => page => page.at('blocks').reconcile([block])
    const merged = concurrently(pageWith({ blocks: [NOTE] }), Page, switchTo(LINK), switchTo(POLL))
    assert.deepEqual(new Set(merged.untyped.get('blocks')), new Set([LINK, POLL]))
  })

  test('a switch merges with one that a shape with the rule tag makes, as Rust does', () => {
    const byShape = page => page.untyped.reconcile({ main: LINK }, { tag: { '/main': 'type' } })
    const merged = concurrently(pageWith({ main: NOTE }), Page, byShape, page => page.put('main', POLL))
    const stored = merged.untyped.get('main')
    assert.deepEqual(stored, stored.type === 'link' ? LINK : POLL)
  })

  test('reconciling what was read writes nothing', () => {
    const doc = pageWith({ blocks: [NOTE, LINK, POLL] })
    doc.list('blocks').insertAll(0, [VIDEO, 5, { label: 'no tag' }])
    doc.map('byName').put('film', VIDEO)
    const before = doc.version
    doc.as(Page).reconcile(doc.as(Page).toJSON())
    assert.deepEqual(doc.version, before)
  })

  test('an undo brings the previous variant back', () => {
    const doc = pageWith({ main: NOTE })
    const undo = new UndoManager(doc)
    doc.as(Page).put('main', LINK)
    undo.undo()
    assert.deepEqual(doc.get('main'), NOTE)
  })

  test('a union moves and is copied with its containers', () => {
    const page = pageWith({ blocks: [NOTE] }).as(Page)
    const moved = page.at('byName').moveHere('tea', page.at('blocks').at(0))
    const copy = page.at('blocks').copyHere(0, moved)
    copy.as('note').at('label').insert(3, 'pot')
    assert.deepEqual(page.get('byName'), { tea: NOTE })
    assert.deepEqual(page.get('blocks'), [{ ...NOTE, label: 'Teapot' }])
  })
})

/** Expects a note, a link and a poll. Only concurrent edits tell a text from a string. */
function assertTypes(doc, Page) {
  const append = suffix => page => {
    const blocks = page.untyped.get('blocks')
    page.untyped.list('blocks').reconcile(blocks.map(block => ({ ...block, label: block.label + suffix })))
  }
  const labels = concurrently(doc, Page, append('1'), append('2')).get('blocks').map(({ label }) => label)
  assert.match(labels.join(), /^Tea\d\d,Shop\d,Lunch\?\d\d$/)
}

describe('a record with an id in a declared schema', () => {
  const shared = { id: s.number(), title: s.text() }
  const Line = s.union('type', {
    line: s.object(shared),
    task: s.object({ ...shared, detail: s.text(), isDone: s.flag() }),
    quote: s.object({ ...shared, detail: s.text(), source: s.string() }),
  })
  const Page = s.declared(s.object({ lines: s.list(s.movable(Line)) }))
  const TASK = { type: 'task', id: 1, title: 'Tea', detail: 'today', isDone: true }
  const QUOTE = { type: 'quote', id: 1, title: 'Tea', detail: 'page 3', source: 'Okakura' }
  const switchTo = line => page => page.at('lines').reconcile([line])
  function start() {
    const doc = new Doc()
    doc.as(Page).at('lines').push({ type: 'line', id: 1, title: 'Tea' })
    return doc
  }

  test('stays one record with the fields of one variant', () => {
    const lines = concurrently(start(), Page, switchTo(TASK), switchTo(QUOTE)).get('lines')
    assert.deepEqual(lines, [lines[0].type === 'task' ? TASK : QUOTE])
  })

  test('keeps a concurrent edit of a field that both variants have', () => {
    const edit = page => page.at('lines').at(0).as('line').at('title').insert(0, 'Green ')
    assert.deepEqual(concurrently(start(), Page, switchTo(TASK), edit).get('lines'), [{ ...TASK, title: 'Green Tea' }])
  })

  test('replaces a field that has another type in the new variant', () => {
    const Cell = s.union('type', { sum: s.object({ id: s.number(), value: s.counter() }), word: s.object({ id: s.number(), value: s.string() }) })
    const doc = new Doc()
    const sheet = doc.as(s.declared(s.object({ cells: s.record(Cell) })))
    for (const cell of [{ type: 'sum', id: 1, value: 2 }, { type: 'word', id: 1, value: '' }, { type: 'sum', id: 1, value: 0 }]) {
      sheet.at('cells').put('1', cell)
      assert.deepEqual(doc.get('cells'), { 1: cell })
    }
  })

  test('sends the records to the trash that its new variant has no place for', () => {
    const Entry = s.union('type', { file: s.object({ id: s.number() }), folder: s.object({ id: s.number(), entries: s.list(s.lazy(() => Entry)) }) })
    const doc = new Doc()
    const entries = doc.as(s.declared(s.object({ entries: s.list(Entry) }))).at('entries')
    entries.push({ type: 'folder', id: 1, entries: [{ type: 'file', id: 2 }] })
    entries.reconcile([{ type: 'file', id: 1 }])
    assert.deepEqual(doc.get('entries'), [{ type: 'file', id: 1 }])
    assert.equal(doc.trash.list().length, 1)
  })

  test('comes back from the trash as another variant', () => {
    const doc = start()
    const lines = doc.as(Page).at('lines')
    lines.delete(0)
    assert.equal(doc.trash.list().length, 1)
    lines.push(TASK)
    assert.deepEqual(lines.toJSON(), [TASK])
    assert.equal(doc.trash.list().length, 0)
  })
})

test('the handle of a union names its variant', () => {
  const page = new Doc().as(s.object(fields))
  assert.deepEqual(page.get('main'), { type: null, unknown: {} })
  assert.equal(page.get('extra'), undefined)
  assert.equal(page.at('main').variant, null)
  const block = page.at('blocks').push({ type: 'link' })
  assert.equal(block.variant, 'link')
  assert.equal(block.as('note'), undefined)
  assert.deepEqual(block.toJSON(), { type: 'link', label: '', size: '', url: '' })
  assert.throws(() => block.as('video'), /no variant "video"/)
})

test('a subscriber gets each variant as its own schema reads it', () => {
  const Shape = s.union('kind', {
    dot: s.object({ at: s.object({ x: s.number() }) }),
    pin: s.object({ at: s.object({ x: s.number(), y: s.number(9) }) }),
  })
  const page = new Doc().as(s.object({ shape: Shape }))
  const seen = []
  page.put('shape', { kind: 'dot', at: { x: 1 } })
  page.subscribe(({ shape }) => seen.push(shape))
  page.at('shape').subscribe(shape => seen.push(shape))
  page.put('shape', { kind: 'pin', at: { x: 1 } })
  const [dot, pin] = [{ kind: 'dot', at: { x: 1 } }, { kind: 'pin', at: { x: 1, y: 9 } }]
  assert.deepEqual(seen, [dot, dot, pin, pin])
})

test('wrong unions and wrong input are refused', () => {
  assert.throws(() => s.union('type', {}), /must not be empty/)
  assert.throws(() => s.union('type', { a: s.record(s.text()) }), /variants.a must be an object schema/)
  assert.throws(() => s.union('type', { a: s.object({ type: s.string() }) }), /must not have the field "type"/)
  assert.throws(() => s.union('type', { a: s.movable(s.object({})) }), /wrap the union instead/)
  const doc = new Doc()
  const blocks = doc.as(s.declared(s.object(fields))).at('blocks')
  assert.throws(() => blocks.push({ type: 'video' }), /value.type must be one of \["note","link","poll"\]/)
  assert.throws(() => blocks.push({ type: 'note', url: '' }), /no field "url"/)
  assert.throws(() => blocks.push({ type: null, unknown: { type: 'video', pair: [1, {}] } }), /only be written by reconcile/)
  assert.deepEqual(doc.version, new Doc().version)
})

for (const [kind, rootOf] of Object.entries(ROOTS)) describe(`an attachment in a ${kind} schema`, () => {
  const Album = rootOf({ cover: s.attachment(), photos: s.list(s.attachment()) })
  const SMALL = { hash: 'a'.repeat(64), size: 1, type: 'image/png', copy: '1'.repeat(16) }
  // These share fields with the first one, which a write of only the differences would leave out.
  const LARGE = { hash: 'b'.repeat(64), size: 2, type: 'image/png' }
  const OTHER = { hash: 'c'.repeat(64), size: 1, type: 'image/gif', copy: '3'.repeat(16) }

  for (const [name, write] of Object.entries(WRITERS)) {
    for (const [state, cover] of Object.entries({ absent: undefined, present: SMALL })) {
      test(`of two that ${name} writes to the ${state} key, one wins as a whole`, () => {
        const doc = new Doc()
        if (cover) doc.initialize({ cover }, Album)
        const merged = concurrently(doc, Album, album => write(album, 'cover', LARGE), album => write(album, 'cover', OTHER))
        const stored = merged.untyped.get('cover')
        assert.deepEqual(stored, stored.hash === LARGE.hash ? LARGE : OTHER)
      })
    }

    test(`${name} clears one with undefined`, () => {
      const album = new Doc().as(Album)
      album.put('cover', SMALL)
      assert.deepEqual(album.at('cover').value, SMALL)
      write(album, 'cover', undefined)
      assert.equal(album.get('cover'), undefined)
    })
  }

  test('other values read as undefined, and stay', () => {
    const doc = Doc.from({ cover: 'none', photos: [{ hash: 'short' }, SMALL] })
    const album = doc.as(Album)
    assert.deepEqual(album.toJSON(), { cover: undefined, photos: [undefined, SMALL] })
    album.reconcile({ photos: [...album.get('photos'), LARGE] })
    assert.deepEqual(doc.toJSON(), { cover: 'none', photos: [{ hash: 'short' }, SMALL, LARGE] })
  })

  test('input must be a reference', () => {
    const photos = new Doc().as(Album).at('photos')
    assert.throws(() => photos.push(new Blob([])), /value must be the result of attach/)
    assert.throws(() => photos.push({ ...SMALL, name: 'a.png' }), /no field "name"/)
    assert.deepEqual(photos.push(SMALL).value, SMALL)
  })
})

test('a reference from attach is read back, and copyWithAttachments finds its file', async t => {
  const directory = mkdtempSync(join(tmpdir(), 'crdt-schema-'))
  defer(t, () => rmSync(directory, { recursive: true, force: true }))
  const [first, second] = [await open({ name: 'first', directory }), await open({ name: 'second', directory })]
  defer(t, () => Promise.all([first.close(), second.close()]))
  const Album = s.declared(s.object({ photos: s.list(s.attachment()) }))
  const original = first.as(Album).at('photos').push(await first.attach(new Blob(['pixels'])))
  const copy = await second.copyWithAttachments(second.as(Album).at('photos'), 0, original)
  const file = await second.attachment(copy.value)
  assert.equal(await file.text(), 'pixels')
})

test('an edit that loses to a change of the variant is listed as a conflict, with its content', () => {
  const Block = s.union('type', { note: s.object({ body: s.text() }), rule: s.object({ width: s.number() }) })
  const Page = s.object({ top: Block, blocks: s.list(Block) })
  const ada = new Doc()
  ada.as(Page).put('top', { type: 'note', body: 'x' })
  ada.as(Page).at('blocks').push({ type: 'note', body: 'x' })
  const bob = ada.fork()
  ada.as(Page).put('top', { type: 'rule', width: 1 })
  ada.as(Page).at('blocks').reconcile([{ type: 'rule', width: 1 }])
  bob.map('top').text('body').insert(0, 'under a key')
  bob.list('blocks').map(0).text('body').insert(0, 'in a list')
  ada.merge(bob)
  const lost = ada.conflicts().map(({ path, losers }) => [path, losers[0].value])
  assert.deepEqual(Object.fromEntries(lost), { '/top': 'under a key', '/blocks': 'in a list' })
})
