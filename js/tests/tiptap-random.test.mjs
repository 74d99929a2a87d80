// Three users edit at random with Tiptap's stock extensions, and get each other's edits late and out of order. Eve has an older app.
// SEEDS=n runs n seeds, SEED=k runs one, and STEPS=n sets their length. A shorter run is the beginning of a longer one.
import { pause } from './editors/environment.mjs'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isFromCollaboration } from '@sync-daemon/crdt/tiptap'
import { Mapping } from '@tiptap/pm/transform'
import { assertMadeByUsers, births } from './editors/births.mjs'
import { columns, Columns } from './editors/custom-nodes.mjs'
import { bullets, details, duplicateIds, outline, p, table, tableProblems, tasks } from './editors/documents.mjs'
import { Intent } from './editors/intent.mjs'
import { caretPositions, COMMANDS } from './editors/random-commands.mjs'
import { assertSame, assertValid, replicaId, settle } from './editors/replicas.mjs'
import { sync, withUsers } from './editors/tiptap.mjs'
import { seeded } from './pages/rich-text-edits.mjs'

const SEEDS = process.env.SEED === undefined ? Array.from({ length: Number(process.env.SEEDS ?? 12) }, (_, index) => index + 1) : [Number(process.env.SEED)]
const STEPS = Number(process.env.STEPS ?? 80)
const NAMES = ['Ada', 'Bob', 'Eve']
const DOCUMENTS_IN_LOG = 12

/** Small documents make users meet in the same blocks. Each x becomes a character of its own. */
const STARTS = [
  `<h1>xx</h1>${p('xxx')}${bullets('xx', 'xx')}${table('x|x', 'x|x')}${tasks('xx')}${details('x', 'xx')}<pre>xx</pre>${p('xx')}`,
  `${table('x|x|x', 'x|x|x', 'x|x|x')}${p('x')}`,
  p('xxx', 'xxx', 'xxx', 'xxx'),
  `${tasks(p('xx') + tasks('xx'), 'xx')}<blockquote>${p('xx', 'xx')}</blockquote>${bullets('xx', 'xx')}${p('x')}`,
  `${details('x', 'x')}${columns(p('x'), p('x'))}<img src="map.png">${p('x')}`,
  `${bullets(p('x') + bullets('x', 'x'), 'x', 'x')}${columns(bullets('x', 'x'), details('x', 'x'))}${p('x')}`,
]

const OLDER = { without: ['details', 'detailsSummary', 'detailsContent', 'columns', 'column', 'image', 'textAlign'] }

/** Returns a function that gives a new character at each call, the most legible ones first. */
function characters() {
  const letters = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789αβγδεζηθλμξπστφχψωбгджзилпфцчшэюя'
  let count = 0
  return () => letters[count++] ?? String.fromCodePoint(0x4e00 + count)
}

class Session {
  log = []
  #members
  #context
  #intent

  constructor(users, random, nextCharacter) {
    this.#intent = new Intent(users[0].state.doc)
    this.#context = { random, nextCharacter, intent: this.#intent, pick: items => items[random(items.length)] }
    // A twin has no editor and gets the same deltas as the user's replica, so the two differ if the editor writes unasked.
    this.#members = users.map((user, index) => ({ user, name: NAMES[index], inbox: [], twin: user.doc.fork({ id: replicaId(10 + index) }) }))
    this.log.push({ action: 'All start', shown: users[0].shown })
  }

  async step(number) {
    const { random, pick } = this.#context
    const member = pick(this.#members)
    const entry = { action: `${number}. ${member.name}:`, before: member.user.shown }
    this.log.push(entry)
    pause(pick([0, 100, 1000, 1000]))
    try {
      if (member.inbox.length > 0 && random(10) < 3) await this.#receive(member, entry, 1 + random(member.inbox.length + 2))
      else await this.#edit(member, entry)
    } finally {
      entry.shown = member.user.shown
    }
  }

  async finish() {
    for (const member of this.#members) {
      const entry = { action: `At the end, ${member.name}:` }
      this.log.push(entry)
      await this.#receive(member, entry, Infinity).finally(() => (entry.shown = member.user.shown))
    }
    const users = this.#members.map(({ user }) => user)
    await sync(...users)
    this.#intent.checkComplete(users[0].state.doc)
    await users[0].assertReopens()
  }

  async #receive({ user, inbox, twin }, entry, count) {
    entry.action += ' receives'
    for (; count > 0 && inbox.length > 0; count--) {
      const [{ delta, label }] = inbox.splice(this.#context.random(inbox.length), 1)
      const before = user.state.doc
      entry.action += ` ${label}`
      user.doc.apply(delta)
      twin.apply(delta)
      await settle()
      assert.deepEqual(user.doc.version, twin.version, 'Showing remote edits has written to the document.')
      assertValid(user.state.doc)
      this.#intent.received(before, user.state.doc)
      this.#intent.check(user.state.doc)
      assertMadeByUsers(user.state.doc)
    }
  }

  async #edit(member, entry) {
    const { user, twin } = member
    const { pick } = this.#context
    const before = user.state.doc
    let command, position
    do {
      command = pick(COMMANDS)
      position = pick(caretPositions(before).filter(position => command.isPlace(before, position)))
    } while (position === undefined && command.name !== 'undo')
    const isHistory = ['undo', 'redo'].includes(command.name)
    entry.action += isHistory ? ` ${command.name}` : ` ${command.name} at ${position}`

    const inserted = []
    const stopListening = user.doc.onChange(({ patches }) => inserted.push(...patches.flatMap(patch => patch.text?.match(/[\p{L}\d]/gu) ?? [])))
    const produced = this.#watch(user, () => {
      if (!isHistory) user.run('setTextSelection', position)
      const isPlaced = isHistory || (user.state.selection.empty && user.state.selection.from === position)
      // Details moves a caret out of its hidden content.
      const details = isPlaced || command.isPlace(user.state.doc, user.state.selection.from) ? command.run(user, this.#context) : undefined
      if (details !== undefined) entry.action += ` (${details})`
    })
    await settle()
    stopListening()

    const after = user.state.doc
    const copied = isHistory ? undefined : inserted.find(character => before.textContent.includes(character))
    assert.ok(copied === undefined, `"${copied}" was inserted again, and concurrent edits would not follow it.`)
    if (isHistory) this.#intent.reverted(user, before, after)
    else assertShows(after, produced, user.isOlder)
    assertValid(after)
    this.#intent.check(after)
    if (!after.eq(before)) await user.assertReopens()

    const delta = user.doc.deltaSince(twin.version)
    twin.apply(delta)
    for (const other of this.#members) if (other !== member) other.inbox.push({ delta, label: parseInt(entry.action) })
  }

  /** Tells the judge of intent about the user's transactions, and returns the document that they have produced. */
  #watch(user, act) {
    const { editor } = user
    let produced = editor.state.doc
    const record = ({ transaction, appendedTransactions }) => {
      const all = [transaction, ...appendedTransactions]
      if (isFromCollaboration(transaction) || !all.some(tr => tr.docChanged)) return
      produced = all.at(-1).doc
      this.#intent.edited(user, transaction.before, produced, new Mapping(all.flatMap(tr => tr.mapping.maps)))
    }
    editor.on('transaction', record)
    try {
      act()
    } finally {
      editor.off('transaction', record)
    }
    return produced
  }
}

/** Stock commands can leave a ragged table or the same id on two blocks, and the binding may repair that. */
function assertShows(shown, produced, isOlder) {
  const message = 'The editor shows another document than its transactions have produced.'
  // An inline node that a code block could not show appears again when the block becomes another.
  if (tableProblems(produced).length > 0 || produced.textContent.includes('\ufffc')) return
  // The kind of placeholder for a container follows its children.
  if (duplicateIds(produced).length === 0 && !isOlder) assertSame(shown, produced, message)
  else assert.ok(outline(shown) === outline(produced), `${message}\n  expected: ${outline(produced)}`)
}

function report(log) {
  const lines = log.map(({ action, before, shown }, index) => {
    const hasDocument = index === 0 || index >= log.length - DOCUMENTS_IN_LOG
    const isLast = index === log.length - 1
    if (shown === before) return isLast ? `${action} (no change)\n     in ${shown}` : `${action} (no change)`
    return [action, isLast && before && `   from ${before}`, hasDocument && `      → ${shown}`].filter(Boolean).join('\n')
  })
  return lines.join('\n')
}

for (const seed of SEEDS) {
  test(`random edits of three users converge and keep their intent, with seed ${seed}`, async () => {
    // The generator gives similar first numbers for neighbouring seeds, so they are spread out.
    const random = seeded(Math.imul(seed, 0x9e3779b1))
    const nextCharacter = characters()
    const html = STARTS[seed % STARTS.length].replace(/(?<=>)x+(?=<)/g, text => text.replace(/x/g, nextCharacter))
    const options = { hasIds: true, starterKit: { trailingNode: {} }, extensions: [...Columns, births()], older: OLDER }
    await withUsers([1, 2, 3], html, options, async (...users) => {
      const session = new Session(users, random, nextCharacter)
      let step = 0
      try {
        while (step < STEPS) await session.step(++step)
        await session.finish()
      } catch (error) {
        const cause = error instanceof assert.AssertionError ? error.message : error.stack
        throw Object.assign(new Error(`SEED=${seed} STEPS=${step} fails.\n${report(session.log)}\n\n${cause}`), { stack: undefined })
      }
    })
  })
}
