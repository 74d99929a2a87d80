// Runs the code of docs/backend/python.md against real daemons and Tiptap. `.ci/adapters` installs the Python packages and calls this.
import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { after, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { Backend } from '../support/backend.mjs'
import { startBrowser } from '../support/browser.mjs'
import { defer } from '../support/cleanup.mjs'
import { Daemon, daemonWithKeys, newKeys } from '../support/daemon.mjs'
import { newFolder, writeTree } from '../support/samples.mjs'
import { until, when } from '../support/wait.mjs'
import { hocuspocus, saved, yWebsocket } from '../support/yjs.mjs'

const pathOf = relative => fileURLToPath(new URL(relative, import.meta.url))
const TOOLS = process.env.PYTHON_TOOLS ?? pathOf('../../../../target/python-tools/bin')
const PAGE = readFileSync(pathOf('../../../../docs/backend/python.md'), 'utf8')
const BLOCKS = [...PAGE.matchAll(/^```(?:python|js)\n(.*?)^```$/gms)].map(([, code]) => code)
const FILES = BLOCKS.map(code => [/^(?:#|\/\/) (\S+)\n/.exec(code)[1], code])
const EXTENSIONS = `
import { Mark } from '@tiptap/core'
import StarterKit from '@tiptap/starter-kit'
const Comment = Mark.create({ name: 'comment', excludes: '', addAttributes: () => ({ id: { default: null } }) })
export const extensions = [StarterKit, Comment]
`
const ROOM = 'yjs/doc'

let browser
let schema
before(async t => {
  const folder = newFolder(t)
  writeTree(folder, [...FILES, ['extensions.mjs', EXTENSIONS]])
  symlinkSync(pathOf('../node_modules'), join(folder, 'node_modules'))
  execFileSync(process.execPath, ['export-schema.mjs'], { cwd: folder })
  schema = readFileSync(join(folder, 'schema.json'))
  browser = await startBrowser()
})
after(() => browser?.close())

/** A scenario of `scenarios.py`, which runs beside the page's files. Both sides send lines of JSON. */
class Scenario {
  #process
  #lines = []
  #errors = ''
  #hasEnded = false

  constructor(t, name, { daemon, token = 'unused' } = {}) {
    const folder = newFolder(t)
    const address = daemon ? new URL(daemon.url).host : '127.0.0.1:0'
    const files = FILES.map(([file, code]) => [file, code.replaceAll('127.0.0.1:7420', address)])
    writeTree(folder, [...files, ['schema.json', schema]])
    const env = { PYTHONPATH: folder, SYNC_ACCESS_TOKEN: token }
    this.#process = spawn(join(TOOLS, 'python'), [pathOf('scenarios.py'), name], { cwd: folder, env })
    createInterface(this.#process.stdout).on('line', line => this.#lines.push(line))
    this.#process.stderr.on('data', text => { this.#errors += text })
    this.#process.on('close', () => { this.#hasEnded = true })
    defer(t, () => this.#process.kill('SIGKILL'))
  }

  send(value) {
    this.#process.stdin.write(`${JSON.stringify(value)}\n`)
  }

  async receive() {
    await until('Python answers', () => this.#lines.length > 0 || this.#hasEnded)
    assert.notEqual(this.#lines.length, 0, this.#errors)
    return JSON.parse(this.#lines.shift())
  }

  ask(value) {
    this.send(value)
    return this.receive()
  }
}

const text = (text, ...marks) => ({ type: 'text', text, ...(marks.length > 0 && { marks }) })
const node = (type, ...content) => ({ type, content })
const lines = (...texts) => node('doc', ...texts.map(line => node('paragraph', text(line))))
const paragraphs = page => page.locator('.tiptap p').allTextContents()
const editorJson = page => page.evaluate('app.editor.state.doc.check(), JSON.parse(JSON.stringify(app.editor.getJSON()))')
/** Waits until `read` returns this value, and shows the difference if it never does. */
const becomes = (read, expected) => until('the content is as expected', async () => isDeepStrictEqual(await read(), expected))
  .catch(async () => assert.deepEqual(await read(), expected))

/** Opens Tiptap on a new daemon, and gives it some content. */
async function startEditor(t, content) {
  const daemon = await Daemon.start(t, '--origin', browser.origin)
  const page = await browser.openEditor(t, daemon, 'Hocuspocus')
  await inEditor(page, `commands.setContent(${JSON.stringify(content)})`)
  return { daemon, page }
}

/** Runs a command of Tiptap, and waits until the daemon has the edit. */
async function inEditor(page, command) {
  await page.evaluate(`app.editor.${command}`)
  await page.waitForFunction('!app.provider.hasUnsyncedChanges')
}

test('the Python of the page passes ruff and mypy', t => {
  const folder = newFolder(t)
  const modules = FILES.filter(([file]) => file.endsWith('.py'))
  assert.notEqual(modules.length, 0)
  writeTree(folder, modules)
  for (const [tool, ...args] of [['ruff', 'check', '--no-cache'], ['mypy', '--strict', '--cache-dir=/dev/null']]) {
    const { status, stdout, stderr } = spawnSync(join(TOOLS, tool), [...args, '.'], { cwd: folder, encoding: 'utf8' })
    assert.equal(status, 0, stdout + stderr)
  }
})

test('checked refuses what the schema forbids, and completes attributes', async t => {
  const python = new Scenario(t, 'check')
  const forbidden = [
    [node('bulletList', node('listItem', text('bare'))), /listItem/],
    [node('video'), /video/],
    [node('paragraph', text('a', { type: 'blink' })), /blink/],
    [node('codeBlock', text('a', { type: 'bold' })), /codeBlock/],
  ]
  for (const [block, cause] of forbidden) {
    const { error } = await python.ask(node('doc', block))
    assert.match(error, cause)
  }
  const linked = await python.ask(node('doc', node('paragraph', text('a', { type: 'link', attrs: { href: '/a' } }))))
  assert.equal(linked.content[0].content[0].marks[0].attrs.target, '_blank')
})

test('edit keeps concurrent typing, links and overlapping comments', async t => {
  const marked = '<p><mark id="1">one <mark id="2">two</mark></mark> <a href="https://example.com">link</a></p>'
  const { daemon, page } = await startEditor(t, `<p>Rent is 1500 euros.</p>${marked}`)
  const untouched = (await editorJson(page)).content[1]
  const python = new Scenario(t, 'edit', { daemon })

  const read = await python.receive()
  await inEditor(page, 'commands.insertContentAt(1, "Our ")')
  read.content[0].content[0].text = 'Rent is 2000 euros.'
  assert.equal(await python.ask(read), 'written')
  await becomes(() => paragraphs(page), ['Our Rent is 2000 euros.', 'one two link'])
  assert.deepEqual((await editorJson(page)).content[1], untouched)
})

test('edit starts again after 409', async t => {
  const { daemon, page } = await startEditor(t, lines('Rent'))
  const python = new Scenario(t, 'edit', { daemon })
  const asHeading = read => node('doc', { ...read.content[0], type: 'heading' })

  const first = await python.receive()
  await inEditor(page, 'commands.insertContentAt(5, " and bills")')
  const refusal = await python.ask(asHeading(first))
  assert.equal(refusal.code, 'conflict')
  const second = await python.receive()
  assert.equal(await python.ask(asHeading(second)), 'written')
  await becomes(() => page.locator('.tiptap h1').allTextContents(), ['Rent and bills'])
})

test('edit gets the 409 that the page shows if both sides change one word', async t => {
  const shown = JSON.parse(/^```json\n(.*?)^```$/ms.exec(PAGE)[1])
  const { daemon, page } = await startEditor(t, lines('Rent', 'Pay 1500 euros.'))
  const python = new Scenario(t, 'edit', { daemon })

  await python.receive()
  await inEditor(page, 'commands.insertContentAt({ from: 11, to: 15 }, "1800")')
  assert.deepEqual(await paragraphs(page), ['Rent', 'Pay 1800 euros.'])
  const { code, conflicts } = await python.ask(lines('Rent', 'Pay 2000 euros.'))
  assert.deepEqual({ code, conflicts }, shown)

  assert.deepEqual(await python.receive(), lines('Rent', 'Pay 1800 euros.'))
  assert.equal(await python.ask(lines('Rent', 'Pay 2000 euros.')), 'written')
  await becomes(() => paragraphs(page), ['Rent', 'Pay 2000 euros.'])
})

test('Markdown becomes what Tiptap makes of the same HTML, and comes back', async t => {
  const samples = [
    ['## Plan 😀', '<h2>Plan 😀</h2>'],
    ['**a** *b* ~~c~~ `d` [e](https://example.com)', '<p><b>a</b> <i>b</i> <s>c</s> <code>d</code> <a href="https://example.com">e</a></p>'],
    ['**a *b* c**', '<p><b>a <i>b</i> c</b></p>'],
    ['one\ntwo\\\nthree', '<p>one two<br>three</p>'],
    ['1\\. <b>2</b> \\*3\\* & a_b', '<p>1. &lt;b&gt;2&lt;/b&gt; *3* &amp; a_b</p>'],
    ['3. a\n   - b\n4. c', '<ol start="3"><li><p>a</p><ul><li><p>b</p></li></ul></li><li><p>c</p></li></ol>'],
    ['> a\n>\n> b\n\n---', '<blockquote><p>a</p><p>b</p></blockquote><hr>'],
    ['```python\nif a < b:\n    c_d()\n```', '<pre><code class="language-python">if a &lt; b:\n    c_d()</code></pre>'],
    ['', '<p></p>'],
  ]
  const { page } = await startEditor(t, '')
  const python = new Scenario(t, 'markdown')
  /** The packages differ in whether they write empty attributes. */
  const normal = json => page.evaluate(json => JSON.stringify(globalThis.app.editor.schema.nodeFromJSON(json)), json)
  for (const [markdown, html] of samples) {
    await inEditor(page, `commands.setContent(${JSON.stringify(html)})`)
    const expected = await normal(await editorJson(page))
    const { parsed, parsedAgain } = await python.ask(markdown)
    assert.equal(await normal(parsed), expected)
    assert.equal(await normal(parsedAgain), expected)
  }

  const { parsed } = await python.ask('-')
  assert.deepEqual(parsed, node('doc', node('bulletList', node('listItem', { type: 'paragraph' }))))
  assert.deepEqual(await python.ask('![a](b.png)'), { error: 'the editor has no image' })
  assert.match((await python.ask('| a |\n|---|\n| b |')).error, /^the editor has no t/)
})

test('a room is filled once, before its first clients are synced', async t => {
  const { keys, sign } = newKeys()
  const daemon = await Daemon.create(t)
  const token = sign({ sub: 'backend', write: ['yjs/*'] })
  const python = new Scenario(t, 'serve', { daemon, token })
  const authUrl = await python.ask({ [ROOM]: 'Hello, **Ada**' })
  await daemon.start(['--keys', keys, '--auth-url', authUrl])
  // Each client has another token, so that none gets a cached answer.
  const viaHocuspocus = token => hocuspocus(t, daemon, 'doc', { token })
  const viaWebsocket = token => yWebsocket(t, daemon, 'doc', { params: { access_token: token } })
  const contentWhenSynced = ({ doc, provider }) => when('the client is synced', resolve => {
    provider.on('synced', () => resolve(doc.getXmlFragment('default').toString()))
  })

  const clients = [viaHocuspocus('first'), viaWebsocket('second')]
  for (const content of await Promise.all(clients.map(contentWhenSynced))) {
    assert.equal(content, '<paragraph>Hello, <bold>Ada</bold></paragraph>')
  }

  clients[0].doc.getXmlFragment('default').delete(0, 1)
  await saved(clients[0])
  assert.equal(await contentWhenSynced(viaHocuspocus('third')), '')

  await new Backend(daemon, token).succeed('DELETE', `doc/${ROOM}`)
  const { provider } = viaWebsocket('fourth')
  const { code } = await when('the client is refused', resolve => provider.on('connection-close', resolve))
  assert.equal(code, 4410)
})

test('pycrdt opens a large room, and syncs both ways after a restart', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const token = sign({ sub: 'backend', write: ['yjs/*'] })
  const backend = new Backend(daemon, token)
  await backend.put(ROOM, { notes: [{ insert: 'é😀!' }], large: [{ insert: 'x'.repeat(1_100_000) }] })
  const python = new Scenario(t, 'live', { daemon, token })
  assert.equal(await python.receive(), 'é😀!')

  await daemon.stop('SIGTERM')
  assert.equal(await python.ask(['é😀', ' offline']), 'é😀 offline!')
  await daemon.start()
  await becomes(async () => (await backend.json(`doc/${ROOM}`)).notes, 'é😀 offline!')
  await backend.patch(ROOM, { notes: [{ insert: 'é😀 online!' }] })
  await becomes(() => python.ask(['', '']), 'é😀 online!')
  await python.ask(['', 'Now '])
  await becomes(async () => (await backend.json(`doc/${ROOM}`)).notes, 'Now é😀 online!')
})

test('pycrdt stops after a permanent refusal', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const python = new Scenario(t, 'live', { daemon, token: sign({ sub: 'backend', write: ['yjs/other'] }) })
  assert.match((await python.receive()).error, /^doc: .*yjs\/doc/)
})
