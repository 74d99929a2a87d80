// `await using` closes documents and workspaces.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { open, openWorkspace } from '@sync-daemon/crdt'

function newDirectory(t) {
  const directory = mkdtempSync(join(tmpdir(), 'crdt-dispose-'))
  t.after(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

test('a document is stored and closed at the end of its block', async t => {
  const options = { name: 'notes', directory: newDirectory(t) }
  let first
  {
    await using doc = await open(options)
    doc.put('title', 'milk')
    first = doc
  }
  await assert.rejects(first.whenSynced(), { code: 'closed' })
  await using again = await open(options)
  assert.deepEqual(again.toJSON(), { title: 'milk' })
})

test('a workspace closes its documents at the end of its block', async t => {
  let doc
  {
    await using notes = await openWorkspace({ prefix: 'notes/', directory: newDirectory(t) })
    doc = await notes.open('notes/a')
  }
  await assert.rejects(doc.whenSynced(), { code: 'closed' })
})
