// A large document that a release saved keeps its content and its past; see fixtures/board-with-moves.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { Doc } from '@sync-daemon/crdt'

const read = name => gunzipSync(readFileSync(new URL(`fixtures/board-with-moves/${name}.gz`, import.meta.url)))
const answers = JSON.parse(read('answers.json'))

function assertWhole(doc) {
  assert.deepEqual(doc.version, answers.version)
  assert.deepEqual(doc.toJSON(), answers.value)
  for (const [index, spans] of answers.spans.entries()) assert.deepEqual(doc.list('todo').map(index).text('notes').spans(), spans)
  for (const { version, value } of answers.past) assert.deepEqual(doc.at(version).toJSON(), value)
}

for (const file of ['document.bin', 'compatible.bin']) {
  test(`${file} opens whole, also after it is saved again`, () => {
    const doc = Doc.load(read(file))
    assertWhole(doc)
    assertWhole(Doc.load(doc.save()))
  })

  test(`${file} merges late edits as its release did`, () => {
    const doc = Doc.load(read(file))
    doc.apply(read('late.bin'))
    assert.deepEqual(doc.toJSON(), answers.merged)
  })

  test(`a card of ${file} takes a concurrent edit along when it moves`, () => {
    const ada = Doc.load(read(file))
    const bob = Doc.load(read(file))
    ada.list('done').moveHere(0, ada.list('todo').map(0))
    bob.list('todo').map(0).put('edited', true)
    ada.merge(bob)
    assert.deepEqual(ada.list('done').map(0).toJSON(), { ...answers.value.todo[0], edited: true })
  })
}
