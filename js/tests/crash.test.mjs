// A panic stops the module for good, so each of these programs runs in a process of its own.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { filesIn, newDirectory, openDoc, test } from './support/devices.mjs'
import { Daemon } from './support/index.mjs'

const PRELUDE = `
  import { Doc, open, openWorkspace } from '@sync-daemon/crdt'
  import { setTimeout as sleep } from 'node:timers/promises'
  const [directory, server] = process.argv.slice(1)
  const outcome = async call => {
    try {
      await call()
    } catch ({ code, message }) {
      return { code, message }
    }
  }
  // No input of an app causes a panic, so this saves the document in the middle of a read.
  function panic(doc) {
    doc.engine.raw.isAdrift({ get address() { doc.save() } })
  }
`

/** Returns what the program has printed. It fails if an error of the program is not caught. */
async function run(source, ...args) {
  const options = { cwd: new URL('.', import.meta.url) }
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', PRELUDE + source, ...args], options)
  return JSON.parse(stdout)
}

test('a panic says where it happened, and so does every later call', async () => {
  const [first, later] = await run(`
    const doc = Doc.from({ note: 'hello' }, { text: ['/note'] })
    console.log(JSON.stringify([await outcome(() => panic(doc)), await outcome(() => new Doc())]))
  `)
  assert.equal(first.code, 'crashed')
  assert.match(first.message, /panicked at [\w/.-]+\.rs:\d+/)
  assert.deepEqual(later, first)
})

test('a panic shows in every status, and what was stored stays whole', async t => {
  const daemon = await Daemon.start(t)
  const directory = newDirectory(t)
  const result = await run(`
    const workspace = await openWorkspace({ prefix: 'notes/', directory, server })
    const doc = await workspace.open('notes/a')
    doc.text('note').insert(0, 'hello')
    await workspace.whenSynced()
    const codes = {}
    doc.onStatus(({ error }) => (codes.doc = error?.code))
    workspace.onStatus(({ error }) => (codes.workspace = error?.code))

    doc.text('note').insert(5, ' half')
    const waiting = outcome(() => doc.whenSynced())
    const opening = outcome(() => open({ name: 'notes/a', directory }))
    await outcome(() => panic(doc))
    codes.waiting = (await waiting).code
    codes.opening = (await opening).code
    // The timers of the store and of the link get their turn.
    await sleep(1500)
    await outcome(() => workspace.close())
    console.log(JSON.stringify({ codes, state: doc.status.state }))
  `, directory, daemon.url)
  assert.deepEqual(result.codes, { doc: 'crashed', workspace: 'crashed', waiting: 'crashed', opening: 'crashed' })
  assert.equal(result.state, 'offline')

  const doc = await openDoc(t, { directory })
  assert.equal(doc.get('note'), 'hello')
  assert.equal(doc.status.error, undefined)
  assert.deepEqual(filesIn(directory).filter(path => path.includes('damaged')), [])
})
