// A write with a base follows the rule of a three-way merge, in every kind of document.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Backend } from './support/backend.mjs'
import { Daemon } from './support/daemon.mjs'

const PREFIXES = ['', 'yjs/', 'automerge:']
const RULES = 'text=/body&text=/cards/*/notes'
let documents = 0

/** Lets others write `current` between the read and the write. Returns the answer, and the content that results. */
async function race(backend, prefix, [base, current, written], query = RULES) {
  const name = `${prefix}race${++documents}`
  const rules = query.replace('conflicts=skip', '')
  await backend.put(`${name}?${rules}`, base)
  const { etag } = await backend.succeed('GET', `doc/${name}`)
  await backend.put(`${name}?${rules}`, current)
  const target = `${name}?${query}&base=${encodeURIComponent(etag)}`
  const answer = await backend.tryPut(target, written)
  const content = await backend.json(`doc/${name}${query.includes('view=rich') ? '?view=rich' : ''}`)
  return { ...answer, name, target, content }
}

const texts = (...bodies) => bodies.map(body => ({ body }))
const p = text => ({ type: 'paragraph', content: [{ type: 'text', text }] })
const list = (...lines) => ({ type: 'bulletList', content: lines.map(line => ({ type: 'listItem', content: [p(line)] })) })
const page = (...blocks) => ({ page: { type: 'doc', content: blocks.map(block => typeof block === 'string' ? p(block) : block) } })

test('two changes of one word are a conflict that names the place', async t => {
  const backend = new Backend(await Daemon.start(t))
  const words = [['1500', '1800', '2000'], ['1,500', '1,800', '2,500'], ['cat', 'cats', 'wildcat'], ['日', '月', '火'], ['Zoë', 'Zoe', 'Chloë'], ['2027-01-30', '2027-02-30', '2027-01-31']]
  for (const prefix of PREFIXES) {
    for (const [base, current, written] of words) {
      const versions = texts(...[base, current, written].map(word => `It is ${word} today.`))
      const { status, body, content } = await race(backend, prefix, versions)
      assert.equal(status, 409)
      assert.equal(body.code, 'conflict')
      assert.deepEqual(body.conflicts, [{ path: '/body', base, written, current }])
      assert.match(body.detail, /"\/body"/)
      assert.deepEqual(content, versions[1])
    }
  }
})

test('words in a sentence that the other side has deleted are a conflict', async t => {
  const backend = new Backend(await Daemon.start(t))
  const [base, shorter] = ['Hi. We think that this is a bad idea. Bye.', 'Hi. Bye.']
  for (const prefix of PREFIXES) {
    for (const edited of [base.replace('bad', 'poor'), base.replace('bad', 'very bad')]) {
      for (const versions of [texts(base, shorter, edited), texts(base, edited, shorter)]) {
        assert.equal((await race(backend, prefix, versions)).status, 409, JSON.stringify([prefix, versions]))
      }
    }
  }
})

test('the same change on both sides counts once, and different words merge', async t => {
  const backend = new Backend(await Daemon.start(t))
  const merges = [
    texts('We recieve it now.', 'We receive it now.', 'They receive it now.', 'They receive it now.'),
    texts('Pay now.', 'Pay the rent now!', 'Pay the rent now.', 'Pay the rent now!'),
    texts('One two three four five.', 'One four five.', 'One two five.', 'One five.'),
    texts('Pay on Monday.', 'Pay by Monday.', 'Pay on Friday.', 'Pay by Friday.'),
    texts('We meet on Monday', 'We meet on Monday. Bring food', 'We meet on Monday.', 'We meet on Monday. Bring food'),
    texts('Milk\nTea', 'Milk\nEggs\nTea', 'Milk\nEggs\nTea bags', 'Milk\nEggs\nTea bags'),
    [{ items: ['a'] }, { items: ['a', 'b', 'c'] }, { items: ['z', 'a', 'b'] }, { items: ['z', 'a', 'b', 'c'] }],
    [{ items: [1, 2, 3] }, { items: [1, 3] }, { items: [1, 3, 4] }, { items: [1, 3, 4] }],
    [{ at: { x: 1, y: 1 } }, { at: { x: 2, y: 1 } }, { at: { x: 2, y: 5 } }, { at: { x: 2, y: 5 } }],
    [{ todo: [{ id: 7 }], done: [] }, ...Array(3).fill({ todo: [], done: [{ id: 7 }] })],
  ]
  for (const prefix of PREFIXES) {
    for (const versions of merges) {
      const { status, body, content } = await race(backend, prefix, versions)
      assert.equal(status, 200, JSON.stringify([prefix, body]))
      assert.equal(body.conflicts, undefined)
      assert.deepEqual(content, versions[3], prefix)
    }
  }
})

test('changes that would repeat words, strand them or part them from their sentence are conflicts', async t => {
  const backend = new Backend(await Daemon.start(t))
  const conflicts = [
    texts('We go to stroe.', 'We go to the stroe.', 'We go to the store.'),
    texts('We go to store.', 'We go to the store.', 'We go to a store.'),
    texts('We meet on', 'We meet on Monday', 'We meet on Monday at noon'),
    texts('We should', 'We should go home.', 'We should.'),
    texts('It is done.', 'It is not ready.', 'It is ready.'),
    texts('We ship today. Ask Bob', 'We ship today. Ask Bob or Carl', 'We ship today.'),
    texts('Start.\nDelete all files.\nEnd.', 'Start.\nNever Delete all files.\nEnd.', 'Start.\nEnd.'),
    [{ items: [1, 2, 3] }, { items: [1, 7, 3] }, { items: [1, 9, 3] }],
    [{ items: [] }, { items: [{ id: 1, title: 'Milk' }] }, { items: [{ id: 1, title: 'Tea' }] }],
  ]
  for (const prefix of PREFIXES) {
    for (const versions of conflicts) {
      const { status, content } = await race(backend, prefix, versions)
      assert.equal(status, 409, JSON.stringify([prefix, content]))
    }
  }
  for (const tail of ['Two is there.', 'Thanks.']) {
    const split = [page(`One is here. ${tail}`), page(`One is here. ${tail} Typed now.`), page('One is here.', tail)]
    assert.equal((await race(backend, 'yjs/', split, 'view=rich')).status, 409, tail)
  }
})

test('words at the edge of a line never end up in a new line of the other side', async t => {
  const backend = new Backend(await Daemon.start(t))
  const merges = [
    ['Milk\nEggs\nTea', 'Milk\nGreen Tea', 'Milk\nEggs\nGreen Tea'],
    ['Milk\nTea\nEggs', 'Milk\nTea bags', 'Milk\nTea bags\nEggs'],
  ]
  for (const prefix of PREFIXES) {
    for (const [added, typed, merged] of merges) {
      for (const [current, written] of [[added, typed], [typed, added]]) {
        // The ids of the writers decide which comes first, so the write may also be refused.
        const { status, content } = await race(backend, prefix, texts('Milk\nTea', current, written))
        assert.equal(content.body, status === 409 ? current : merged)
      }
    }
  }
})

test('a sentence is left out as a whole, and the other lines of a long text are written', async t => {
  const backend = new Backend(await Daemon.start(t))
  const lines = make => Array.from({ length: 30 }, (_, index) => make(index)).join('\n')
  const base = lines(index => `The invoice ${index} was sent by Anna.`)
  const written = lines(index => `Anna sent the invoice ${index}.`)
  const current = base.replace('7 was sent by Anna', '7 was sent by Berta')
  for (const prefix of PREFIXES) {
    const { body, content } = await race(backend, prefix, texts(base, current, written), `${RULES}&conflicts=skip`)
    assert.deepEqual(body.conflicts.map(({ path, line }) => [path, line]), [['/body', 8]])
    assert.equal(content.body, written.replace('Anna sent the invoice 7.', 'The invoice 7 was sent by Berta.'))
  }
})

test('different cells of a row merge, and a column is deleted as a whole or not at all', async t => {
  const backend = new Backend(await Daemon.start(t))
  const cell = text => ({ type: 'tableCell', content: [text === '' ? { type: 'paragraph' } : p(text)] })
  const table = (...rows) => page({ type: 'table', content: rows.map(row => ({ type: 'tableRow', content: row.map(cell) })) })
  for (const prefix of ['', 'yjs/']) {
    const rows = [['Ada', '', ''], ['Ada', 'Rome', ''], ['Ada', '', 'May'], ['Ada', 'Rome', 'May']]
    const filled = rows.map(row => table(['Name', 'City', 'Month'], row))
    assert.deepEqual((await race(backend, prefix, filled, 'view=rich')).content, filled[3])
    const deleted = [table(['Name', 'City'], ['Ada', 'Rome']), table(['Name', 'City'], ['Ada', 'Old Rome']), table(['Name'], ['Ada'])]
    assert.deepEqual((await race(backend, prefix, deleted, 'view=rich&conflicts=skip')).content, deleted[1])
  }
})

test('two values for one field are a conflict, but two increments of a counter are not', async t => {
  const backend = new Backend(await Daemon.start(t))
  const orders = (...values) => values.map(value => ({ order: { value } }))
  for (const prefix of PREFIXES) {
    for (const values of [[1500, 1800, 2000], ['open', 'done', 'late'], [null, true, false]]) {
      const { body } = await race(backend, prefix, orders(...values))
      const [base, current, written] = values.map(String)
      assert.deepEqual(body.conflicts, [{ path: '/order/value', base, written, current }])
    }
  }
  for (const prefix of ['', 'automerge:']) {
    for (const values of [[5, 6, 6, 7], [5, 6, 8, 9]]) {
      const { content } = await race(backend, prefix, orders(...values), 'counter=/order/value')
      assert.deepEqual(content, { order: { value: values[3] } })
    }
  }
})

test('on request, a write leaves out its conflicts, lists them, and can go on from its answer', async t => {
  const backend = new Backend(await Daemon.start(t))
  const card = (id, notes) => ({ id, notes })
  const versions = [
    { body: 'The fee is 1500 euros. Pay each month.', cards: [card('a', 'Milk'), card('b', 'Tea')] },
    { body: 'The fee is 1800 euros. Pay each month.', cards: [card('a', 'Oat Milk'), card('b', 'Tea')] },
    { body: 'Our fee is 2000 euros. Pay each year.', cards: [] },
  ]
  for (const prefix of PREFIXES) {
    const { status, body, content, name, target, etag } = await race(backend, prefix, versions, `${RULES}&conflicts=skip`)
    assert.equal(status, 200)
    assert.deepEqual(body.conflicts.map(({ path }) => path), ['/body', '/cards/0'])
    assert.deepEqual(content, { body: 'The fee is 1800 euros. Pay each year.', cards: [card('a', 'Oat Milk')] })
    assert.deepEqual((await backend.put(target, versions[2])).body.conflicts, body.conflicts)

    const next = await backend.put(`${name}?conflicts=skip&base=${encodeURIComponent(etag)}`, { ...versions[2], body: `${versions[2].body} Thanks.` })
    assert.deepEqual(next.body.conflicts, body.conflicts)
    assert.equal((await backend.json(`doc/${name}`)).body, 'The fee is 1800 euros. Pay each year. Thanks.')
  }
})

test('a summary or a new type is left out where somebody has typed, and made elsewhere', async t => {
  const backend = new Backend(await Daemon.start(t))
  const [talk, lunch] = ['We talked for a long time about money.', 'Then everyone went out for some lunch.']
  const typed = `${talk} Due in May.`
  const heading = text => ({ ...p(text), type: 'heading', attrs: { level: 1 } })
  const skipping = 'view=rich&conflicts=skip'
  for (const prefix of ['', 'yjs/']) {
    const versions = [page(talk, 'Later', lunch), page(typed, 'Later', lunch), page(list('Budget'), 'Later', list('Food'))]
    const { body, content } = await race(backend, prefix, versions, skipping)
    assert.deepEqual(body.conflicts, [{ path: '/page/content/0', base: talk, written: 'Budget', current: typed }])
    assert.deepEqual(content, page(typed, 'Later', list('Food')))
  }
  const { body, content } = await race(backend, 'yjs/', [page(talk, lunch), page(typed, lunch), page(heading(talk), heading(lunch))], skipping)
  assert.deepEqual(body.conflicts.map(({ path }) => path), ['/page/content/0'])
  assert.deepEqual(content, page(typed, heading(lunch)))
})

test('a move that is left out neither loses its content nor repeats it', async t => {
  const backend = new Backend(await Daemon.start(t))
  const [milk, oat, tea] = [['a', 'Milk'], ['a', 'Oat milk'], ['b', 'Tea']].map(([id, title]) => ({ id, title }))
  for (const prefix of PREFIXES) {
    const versions = [{ todo: [milk], done: [] }, { todo: [oat], done: [] }, { todo: [], done: [milk, tea] }]
    const { content } = await race(backend, prefix, versions, 'conflicts=skip')
    assert.deepEqual(content, { todo: [oat], done: [tea] })
  }

  const [first, second, typed] = ['Alpha one two three.', 'Beta four five six.', 'Beta four five XX six.']
  const restructured = [
    [page(`${first} ${second}`, 'End'), page(`${first} ${typed}`, 'End'), page(first, second, 'The End')],
    [page(first, second, 'End'), page(first, typed, 'End'), page(`${first} ${second}`, 'The End')],
    [page(first, second, 'End'), page(first, typed, 'End'), page(list(first, second), 'The End')],
  ]
  for (const versions of restructured) {
    const { content } = await race(backend, 'yjs/', versions, 'view=rich&conflicts=skip')
    assert.deepEqual(content, page(...versions[1].page.content.slice(0, -1), 'The End'))
  }
})

test('`conflicts` needs a base and a known value', async t => {
  const backend = new Backend(await Daemon.start(t))
  const { etag } = await backend.put('a', { n: 1 })
  for (const query of ['conflicts=skip', `conflicts=ours&base=${encodeURIComponent(etag)}`]) {
    assert.equal((await backend.tryPut(`a?${query}`, { n: 2 })).body.code, 'invalid_parameter')
  }
})
