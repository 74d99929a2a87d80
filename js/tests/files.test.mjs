// Large documents are saved in blocks.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Doc } from '@sync-daemon/crdt'

const FORMAT = 4

test('a large document loads and merges', () => {
  const doc = Doc.from({ readings: Array.from({ length: 2_000 }, (_, n) => n) })
  const file = doc.save()
  assert.equal(file[FORMAT], 10)
  const merged = new Doc()
  merged.apply(file)
  assert.deepEqual([Doc.load(file).toJSON(), merged.toJSON()], [doc.toJSON(), doc.toJSON()])
})

test('a quick save loads and merges', () => {
  const doc = Doc.from({ readings: Array.from({ length: 2_000 }, (_, n) => n) })
  const file = doc.saveQuickly()
  assert.equal(file[FORMAT], 12)
  assert.deepEqual(Doc.load(file).toJSON(), doc.toJSON())
  const merged = new Doc()
  merged.apply(file)
  assert.deepEqual(merged.toJSON(), doc.toJSON())
})
