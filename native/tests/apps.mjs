// Starts the app of each language, and a JavaScript client of the same board.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { schema as s } from '../../js/dist/index.js'
import { newDirectory, openDoc } from '../../js/tests/support/devices.mjs'
import { defer } from '../../js/tests/support/index.mjs'

export const NAME = 'boards/a'

/** `.ci/native` builds the apps, and passes the program of each in a variable such as `PYTHON_APP`. */
export const LANGUAGES = ['python', 'kotlin', 'swift'].filter(language => programOf(language))
assert.ok(LANGUAGES.length > 0, 'no app has been built; run .ci/native')

function programOf(language) {
  return process.env[`${language.toUpperCase()}_APP`]
}

/**
 * Returns an object whose methods are the app's commands. A command is the line `["name", ...arguments]`, and its answer is
 * `{"value": …}` or `{"kind": …, "message": …}`. `../python/tests/app.py` is the model of the other apps.
 */
export function spawnApp(t, language, env = {}) {
  const child = spawn(programOf(language), { env: { ...process.env, ...env } })
  const exited = once(child, 'close')
  const answers = createInterface(child.stdout)[Symbol.asyncIterator]()
  let log = ''
  child.stderr.setEncoding('utf8').on('data', text => { log += text })
  child.stdin.on('error', () => {}) // the missing answer reports an app that has ended

  async function call(...command) {
    child.stdin.write(`${JSON.stringify(command)}\n`)
    const { value: line, done } = await answers.next()
    assert.ok(!done, `the app has ended during ${command[0]}:\n${log}`)
    const { value, kind, message } = JSON.parse(line)
    if (kind) throw Object.assign(new Error(message), { kind })
    return value
  }

  const own = {
    then: undefined, // `await` must not take the app for a promise
    async kill() {
      child.kill('SIGKILL')
      await exited
    },
    /** Lets the app's main function return, and gives its exit code. */
    async exit() {
      child.stdin.end()
      return (await exited)[0]
    },
  }
  defer(t, async () => {
    await own.kill()
    assert.doesNotMatch(log, /panicked/)
  })
  return new Proxy(own, { get: (_, name) => (name in own ? own[name] : (...args) => call(name, ...args)) })
}

/** An app that has started its client and opened the board. */
export async function startApp(t, language, { directory = newDirectory(t), server = null, tokenFile = null, authority = null, user = null, env } = {}) {
  const app = spawnApp(t, language, env)
  await app.start(directory, server, tokenFile, authority, user)
  await app.open(NAME)
  return app
}

// The JavaScript app is a later release: a card has a color and a third state, and nothing is pinned.
const Card = s.object({
  id: s.string(),
  title: s.string(),
  notes: s.text(),
  votes: s.counter(),
  state: s.oneOf(['open', 'done', 'archived']),
  color: s.string(),
  photo: s.attachment(),
})
const Board = s.declared(s.object({
  title: s.string(),
  clicks: s.number(),
  todo: s.list(s.movable(Card)),
  done: s.list(s.movable(Card)),
  tags: s.set(s.string()),
}))

/** Returns the document, and the same with its schema. */
export async function startWeb(t, server) {
  const doc = await openDoc(t, { name: NAME, server })
  return { doc, board: doc.as(Board) }
}
