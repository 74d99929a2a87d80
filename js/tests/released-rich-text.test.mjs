// The rich text that a released editor wrote is shown as it was, and merges further edits; see fixtures/rich-text-*.
import { pause, resetClock } from './editors/environment.mjs'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { Doc } from '@sync-daemon/crdt'
import { Callout, Footnote, Sticker } from './editors/custom-nodes.mjs'
import { nodesOf } from './editors/documents.mjs'
import { assertSame, replicaId, settle } from './editors/replicas.mjs'
import { sync, User } from './editors/tiptap.mjs'

const read = name => readFileSync(new URL(`fixtures/${name}`, import.meta.url))
const SAVED = gunzipSync(read('rich-text-with-ids/document.bin.gz'))
const SHOWN = JSON.parse(read('rich-text-with-ids/shown.json'))
const DAY_MS = 24 * 60 * 60 * 1000

async function openSample(t, number, saved = SAVED, options = {}) {
  const user = new User(Doc.load(saved, { id: replicaId(number) }), options)
  t.after(() => user.close())
  await settle()
  return user
}

test('rich text with block ids is shown as its release showed it, without a write', async t => {
  const user = await openSample(t, 3)
  assertSame(user.state.doc, user.editor.schema.nodeFromJSON(SHOWN), 'The release showed another document.')
  assert.deepEqual(user.doc.version, Doc.load(SAVED).version)
})

test('its blocks, rows and columns take concurrent edits', async t => {
  // The sample was written on the same clock, and the later change of a field wins.
  resetClock()
  pause(DAY_MS)
  const ada = await openSample(t, 3)
  const bob = await openSample(t, 4)
  ada.move('first', 'end')
  bob.after('first').type('?')
  ada.after('a1').moveColumn(0, 2)
  bob.after('c1').type('?')
  ada.setAttributes('tickets', 'taskItem', { checked: false })
  bob.after('saved').run('setHeading', { level: 1 })
  await sync(ada, bob)
  assert.equal(ada.shown, [
    'h{level=2}(Trip) p(bold<Grüße> 🙂hardBreaklink<map> mention)',
    'p(sec) p(ond) p(third) p(leftright!) h(saved) quote(h{level=3}(quoted))',
    'ul(li(p(tent) ul(li(p(pegs)))) li(p(stove))) tasks(task(p(tickets)))',
    'details(detailsSummary(summary) detailsContent(p(hidden)))',
    'code{language=javascript}(one()\\ntwo()) image{src=tent.png} horizontalRule',
    'table(a3|b3|c3 / _|_|_ / a1|b1|c1? / {colspan=2}a2+b2|c2)',
    'p(end) p(first?!)',
  ].join(' '))
  await ada.assertReopens()
})

test('edited inline nodes and long attributes are shown as their release showed them, and take concurrent edits', async t => {
  resetClock()
  pause(DAY_MS)
  const saved = gunzipSync(read('rich-text-with-nodes/document.bin.gz'))
  const shown = JSON.parse(read('rich-text-with-nodes/shown.json'))
  const options = { extensions: [Callout, Footnote, Sticker] }
  const ada = await openSample(t, 3, saved, options)
  const bob = await openSample(t, 4, saved, options)
  assertSame(ada.state.doc, ada.editor.schema.nodeFromJSON(shown), 'The release showed another document.')
  assert.deepEqual(ada.doc.version, Doc.load(saved).version)

  const footnote = () => nodesOf(ada.state.doc, 'footnote')[0]
  const start = footnote().pos + 1
  ada.edit(tr => tr.insertText(',', start + 'one'.length))
  bob.edit(tr => tr.insertText('!', start + 'one three'.length))
  await sync(ada, bob)
  assert.equal(footnote().node.textContent, 'one, three!')
  await ada.assertReopens()
})
