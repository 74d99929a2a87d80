// A slow backend rewrites random paragraphs and records on the version that it has read, while two editors type and correct words.
import './editors/environment.mjs'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../sync-daemon/tests/clients/support/random.mjs'
import { AutomergeApp, DocApp, Remote, YjsApp } from './editors/over-http.mjs'
import { Daemon } from './support/index.mjs'

const SEEDS = process.env.SEED === undefined ? [1, 2, 3] : [process.env.SEED]
const ROUNDS = Number(process.env.ROUNDS ?? 25)

// Each block and each card's notes start with a label such as `P7`. The writer's words are unique and end in a full
// stop, and the editors type tokens such as `<12>` behind them.
const WORD = /[a-z]+\./g
const TOKEN = /<\d+>/g
const labelOf = line => /^[PC]\d+/.exec(line)?.[0]

/** How the rich view shows the paragraphs of each kind, which the writer sees as `{ head, runs: [{ text, isBold }] }`. */
const TREE = {
  parse: body => body.content.map(({ content, ...head }) => ({ head, runs: content.map(({ text, marks }) => ({ text, isBold: marks !== undefined })) })),
  format: blocks => ({ type: 'doc', content: blocks.map(TREE.node) }),
  node: ({ head, runs }) => ({ ...head, content: runs.map(({ text, isBold }) => ({ type: 'text', text, ...(isBold && { marks: [{ type: 'bold' }] }) })) }),
}
const MARKERS = {
  parse(body) {
    const blocks = []
    for (const run of body) {
      if (run.type !== undefined) blocks.push({ head: run, runs: [] })
      // What was typed in a deleted first block has no marker.
      else blocks.at(-1)?.runs.push({ text: run.insert ?? run, isBold: run.insert !== undefined })
    }
    return blocks
  },
  format: blocks => blocks.flatMap(({ head, runs }) => [head, ...runs.map(({ text, isBold }) => (isBold ? { insert: text, attributes: { strong: true } } : text))]),
}

const withId = label => ({ type: 'paragraph', attrs: { id: label } })
const withoutId = () => ({ type: 'paragraph' })
const KINDS = {
  'a Doc': { name: 'page', App: DocApp, form: TREE, head: withoutId },
  'a Doc with block ids': { name: 'page', App: DocApp, form: TREE, head: withId },
  'a Yjs room': { name: 'yjs/page', App: YjsApp, form: TREE, head: withoutId },
  'a Yjs room with block ids': { name: 'yjs/page', App: YjsApp, form: TREE, head: withId },
  'an automerge document': { name: 'automerge:page', App: AutomergeApp, form: MARKERS, head: () => ({ type: 'paragraph', parents: [], attrs: {}, isEmbed: false }) },
}

class Writer {
  /** The labels of the blocks and cards that it has deleted. */
  deleted = new Set()
  /** All words that it or an editor has written. */
  words = new Set()
  #random
  #kind
  #count = 0

  constructor(random, kind) {
    this.#random = random
    this.#kind = kind
  }

  word() {
    const word = `${Array.from(this.#random.bytes(7), byte => String.fromCharCode(97 + (byte % 26))).join('')}.`
    this.words.add(word)
    return word
  }

  #line(letter) {
    return [`${letter}${++this.#count}`, this.word(), this.word(), this.word(), this.word(), this.word()].join(' ')
  }

  block() {
    const text = this.#line('P')
    return { head: this.#kind.head(labelOf(text)), runs: [{ text, isBold: false }] }
  }

  card() {
    const notes = this.#line('C')
    return { id: labelOf(notes), title: this.word(), notes }
  }

  #reword(text) {
    const word = this.#random.pick(text.match(WORD) ?? [''])
    return word === '' ? text : text.replace(word, this.word())
  }

  /** Makes a few changes, and returns them as a JSON patch that names blocks and cards by their indexes. */
  change(blocks, cards) {
    const random = this.#random
    const patch = []
    const inBlock = edit => () => {
      const index = random.below(blocks.length)
      edit(blocks[index])
      patch.push({ op: 'replace', path: `/body/content/${index}`, value: TREE.node(blocks[index]) })
    }
    const inCard = (field, edit) => () => {
      const index = random.below(cards.length)
      cards[index][field] = edit(cards[index][field])
      patch.push({ op: 'replace', path: `/cards/${index}/${field}`, value: cards[index][field] })
    }
    const add = (list, path, make, format) => () => {
      const index = random.below(list.length + 1)
      list.splice(index, 0, make())
      patch.push({ op: 'add', path: `${path}/${index}`, value: format(list[index]) })
    }
    const remove = (list, path, textOf) => () => {
      if (list.length < 3) return
      const index = random.below(list.length)
      this.deleted.add(labelOf(textOf(list.splice(index, 1)[0])))
      patch.push({ op: 'remove', path: `${path}/${index}` })
    }
    const rewordBlock = ({ runs }) => {
      const run = random.pick(runs)
      run.text = this.#reword(run.text)
    }
    const translate = ({ runs }) => {
      for (const run of runs) run.text = run.text.replace(WORD, () => this.word())
    }
    const embolden = ({ runs }) => {
      const index = random.below(runs.length)
      const parts = /^(.+ )([a-z]+\.)(.+)$/.exec(runs[index].text)
      if (parts !== null && !runs[index].isBold) runs.splice(index, 1, ...parts.slice(1).map((text, nth) => ({ text, isBold: nth === 1 })))
    }
    const changes = [
      inBlock(rewordBlock),
      inBlock(embolden),
      // Only an id can tell where a paragraph is whose words have all changed.
      inBlock(this.#kind.head === withId ? translate : rewordBlock),
      add(blocks, '/body/content', () => this.block(), TREE.node),
      remove(blocks, '/body/content', textOf),
      inCard('title', () => this.word()),
      inCard('notes', notes => this.#reword(notes)),
      add(cards, '/cards', () => this.card(), card => ({ ...card })),
      remove(cards, '/cards', card => card.notes),
    ]
    for (let left = 1 + random.below(4); left > 0; left--) random.pick(changes)()
    return patch
  }
}

const textOf = ({ runs }) => runs.map(({ text }) => text).join('')
const linesOf = app => [...app.lines, ...app.cards.map(({ notes }) => notes)]

/** Types a token behind a random word, and returns where. */
function type(random, app, token) {
  const line = random.pick(linesOf(app).filter(line => labelOf(line) !== undefined))
  const words = line.match(WORD)
  const nth = random.below(words.length)
  const card = app.cards.findIndex(({ notes }) => notes === line)
  if (card < 0) app.typeAfter(words[nth], token)
  else app.typeInCard(card, line.indexOf(words[nth]) + words[nth].length, token)
  return { token, label: labelOf(line), before: words.slice(0, nth + 1), after: words.slice(nth + 1) }
}

/** Replaces a word of the page. Half of the time, it is one that the writer has replaced or deleted, if there is one. */
function correct(random, app, written, word) {
  const words = app.lines.join(' ').match(WORD)
  const contested = words.filter(old => !written.includes(old))
  const old = random.pick(contested.length > 0 && random.oneIn(2) ? contested : words)
  app.retype(old.slice(0, -1), word.slice(0, -1))
  return { old, word, isContested: contested.includes(old) }
}

function assertInPlace({ token, label, before, after }, lines) {
  assert.deepEqual(lines.filter(line => line.includes(token)).map(labelOf), [label], `${token} is not once in ${label}:\n${lines.join('\n')}`)
  const line = lines.find(line => line.includes(token))
  const [left, right] = line.split(token)
  for (const word of before) assert.ok(!right.includes(word), `${token} was typed after ${word}: ${line}`)
  for (const word of after) assert.ok(!left.includes(word), `${token} was typed before ${word}: ${line}`)
}

for (const [title, kind] of Object.entries(KINDS)) {
  test(`a slow writer keeps all typing in ${title}`, async t => {
    const daemon = await Daemon.start(t)
    for (const seed of SEEDS) {
      const random = new Random(t, seed)
      const remote = new Remote(daemon, `${kind.name}-${seed}`)
      const writer = new Writer(random, kind)
      const query = { view: 'rich', text: '/cards/*/notes' }
      const several = make => Array.from({ length: 6 }, make)
      await remote.put({ body: kind.form.format(several(() => writer.block())), cards: several(() => writer.card()) }, query)
      const apps = [await kind.App.open(t, remote, 1), await kind.App.open(t, remote, 2)]
      // Yjs shows every text as a delta.
      const plain = card => ({ ...card, notes: Array.isArray(card.notes) ? card.notes.map(({ insert }) => insert).join('') : card.notes })

      const typed = []
      for (let round = 0; round < ROUNDS; round++) {
        const { json, etag } = await remote.read({ view: 'rich', keep: random.oneIn(2) })
        const [blocks, cards] = [kind.form.parse(json.body), json.cards.map(plain)]
        const patch = writer.change(blocks, cards)
        const hasDeleted = patch.some(({ op }) => op === 'remove')
        const written = [...blocks.map(textOf), ...cards.map(({ notes }) => notes)]

        // The daemon cannot see a correction that is still offline, so this one arrives before the write.
        const correction = correct(random, apps[0], written.join(' '), writer.word())
        for (const app of apps) await app.sync()

        // Some of the typing arrives before the write, and some after it.
        const arrived = []
        for (let left = 2 + random.below(5); left > 0; left--) {
          const app = random.pick(apps)
          typed.push(type(random, app, `<${typed.length}>`))
          if (random.oneIn(2)) continue
          await app.push()
          arrived.push(typed.at(-1).token)
        }
        const isPatch = kind.form === TREE && random.oneIn(2)
        const request = isPatch ? ['PATCH', patch] : ['PUT', { body: kind.form.format(blocks), cards }]
        const write = conflicts => remote.request(request[0], { ...query, base: etag, conflicts }, request[1])
        const before = await remote.read()
        const answer = await write('refuse')
        const isRefused = answer.status === 409
        if (correction.isContested) assert.ok(isRefused, `both sides have changed ${correction.old}`)
        if (isRefused) {
          assert.equal((await remote.read()).etag, before.etag)
          assert.deepEqual((await write('skip')).json.conflicts, answer.json.conflicts)
          const startsBlock = kind.form === MARKERS && patch.some(({ op }) => op === 'add')
          const mayConflict = correction.isContested || hasDeleted || startsBlock
          assert.ok(mayConflict, JSON.stringify(answer.json))
        } else {
          assert.equal(answer.status, 200)
        }
        if (random.oneIn(3)) await write(isRefused ? 'skip' : 'refuse')
        for (const app of [...apps, apps[0]]) await app.sync()

        const lines = linesOf(apps[0])
        assert.deepEqual(linesOf(apps[1]), lines)
        for (const place of typed.filter(({ label }) => !writer.deleted.has(label))) assertInPlace(place, lines)
        const page = lines.join('\n')
        for (const text of [correction.word, ...arrived]) assert.equal(page.split(text).length, 2, `${text} is not once in\n${page}`)
        for (const word of page.match(/[a-z]+/g)) assert.ok(writer.words.has(`${word}.`), `nobody has written ${word}`)

        const withoutTyping = lines => lines.map(line => line.replace(TOKEN, '')).filter(line => line !== '')
        const expected = withoutTyping(written.map(line => line.replace(correction.old, correction.word)))
        if (!isRefused) {
          assert.deepEqual(withoutTyping(lines), expected)
          assert.deepEqual(apps[0].cards.map(({ title }) => title), cards.map(({ title }) => title))
        } else if (!hasDeleted) {
          const label = labelOf(lines.find(line => line.includes(correction.word)))
          // In automerge's single text, a new paragraph beside the word can be part of the same change.
          const skipped = answer.json.conflicts.flatMap(({ written }) => written.match(/P\d+/g) ?? [])
          const others = lines => lines.filter(line => ![label, ...skipped].includes(labelOf(line)))
          assert.deepEqual(others(withoutTyping(lines)), others(expected))
        }

        // What was typed in a deleted paragraph may stay, and the writer removes it.
        const now = await remote.read()
        assert.equal((await remote.put(now.json, query)).json.outcome, 'unchanged')
        const labelled = kind.form.parse(now.json.body).filter(block => labelOf(textOf(block)) !== undefined)
        await remote.put({ ...now.json, body: kind.form.format(labelled) }, query)
        for (const app of apps) await app.pull()
      }
    }
  })
}
