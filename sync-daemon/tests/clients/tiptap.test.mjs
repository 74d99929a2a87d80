// A real editor. Its binding deletes whatever looks invalid, so a torn transaction destroys content for everybody.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import * as Y from 'yjs'
import { Backend } from './support/backend.mjs'
import { startBrowser } from './support/browser.mjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { element, PROVIDERS, upload } from './support/yjs.mjs'

const PICTURE = `data:image/png;base64,${'A'.repeat(1_200_000)}`

let browser
before(async () => { browser = await startBrowser() })
after(() => browser?.close())

const listItems = page => page.locator('.tiptap li').allTextContents()
const editsSent = page => page.evaluate('app.editsSent')

/** A list whose items all come from a second author, so it is invalid with only the first author's edits. */
function agenda(topics) {
  const doc = new Y.Doc()
  const list = element('orderedList', { start: 1 })
  doc.clientID = 1
  doc.getXmlFragment('default').push([list, element('image', { src: PICTURE }), element('paragraph', {}, 'The end')])
  doc.clientID = 2
  list.push(topics.map(topic => element('listItem', {}, element('paragraph', {}, topic))))
  return doc
}

for (const [provider] of PROVIDERS) {
  test(`opening a document with a large picture through ${provider} changes nothing`, async t => {
    const daemon = await Daemon.start(t, '--origin', browser.origin)
    const topics = ['Budget', 'Hiring', 'Roadmap']
    await upload(t, daemon, 'doc', agenda(topics))
    const reader = await browser.openEditor(t, daemon, provider)
    await reader.getByText('The end').waitFor()
    assert.deepEqual(await listItems(reader), topics)
    assert.equal(await editsSent(reader), 0)
  })
}

test('typing, a large paste and undo reach an editor at a linked daemon, which sends nothing', async t => {
  const near = await Daemon.start(t, '--origin', browser.origin)
  const far = await Daemon.start(t, '--origin', browser.origin, '--peer', near.url)
  const writer = await browser.openEditor(t, near, 'Hocuspocus')
  const reader = await browser.openEditor(t, far, 'y-websocket')
  const html = page => page.evaluate('app.editor.getHTML()')
  const readerCatchesUp = () => until('both editors show the same', async () => await html(reader) === await html(writer))

  await writer.locator('.tiptap').pressSequentially('- milk\nbread')
  await readerCatchesUp()
  assert.deepEqual(await listItems(reader), ['milk', 'bread'])

  const replacement = `<ul><li><p><strong>photo</strong></p><img src="${PICTURE}"></li><li><p>caption</p></li></ul>`
  await writer.evaluate(content => {
    const { editor } = globalThis.app
    editor.state.plugins.find(({ key }) => key.startsWith('y-undo')).getState(editor.state).undoManager.stopCapturing()
    editor.commands.setContent(content)
  }, replacement)
  await readerCatchesUp()
  assert.deepEqual(await listItems(reader), ['photo', 'caption'])

  await writer.evaluate('app.editor.commands.undo()')
  await readerCatchesUp()
  assert.deepEqual(await listItems(reader), ['milk', 'bread'])
  assert.equal(await editsSent(reader), 0)
  const [written, seen] = await Promise.all([writer, reader].map(page => page.evaluate('app.states')))
  assert.deepEqual(seen.filter(state => !written.includes(state)), [], 'the reader saw states that the writer never had')
})

test('a restored version is a valid document that editors show unchanged', async t => {
  const daemon = await Daemon.start(t, '--origin', browser.origin)
  const backend = new Backend(daemon)
  const writer = await browser.openEditor(t, daemon, 'Hocuspocus')
  const json = page => page.evaluate('app.editor.state.doc.check(), JSON.stringify(app.editor.getJSON())')
  const write = async html => {
    await writer.evaluate(content => globalThis.app.editor.commands.setContent(content), html)
    await writer.waitForFunction('app.provider.synced && !app.provider.hasUnsyncedChanges')
    return json(writer)
  }
  const first = await write('<h2>Plan 😀</h2><ol start="3"><li><p><strong>bold <em>both</em></strong> <a href="https://example.com">link</a></p></li><li><p>two</p></li></ol><img src="data:," alt="a"><p>end</p>')
  await backend.saveVersion('yjs/doc', 'first')
  const second = await write('<h1>Plan 😁</h1><ol><li><p>bold <em>both</em> link</p></li></ol><blockquote><p>quote</p></blockquote><p><s>the</s> end</p>')
  await backend.saveVersion('yjs/doc', 'second')

  const reader = await browser.openEditor(t, daemon, 'y-websocket')
  await reader.getByText('quote').waitFor()
  for (const [version, expected] of [['first', first], ['second', second], ['first', first]]) {
    await backend.restore('yjs/doc', version)
    await until(`both editors show the ${version} version`, async () => await json(writer) === expected && await json(reader) === expected)
  }
  assert.equal(await editsSent(reader), 0)
})
