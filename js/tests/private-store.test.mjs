// Release 0.6.0 left its files in Node readable by all users of the machine.
import assert from 'node:assert/strict'
import { chmodSync, cpSync, lstatSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { copyOf, newDirectory, openDoc, test } from './support/devices.mjs'
import { FIRST_LAYOUT } from './support/first-layout.mjs'

const ON_UNIX = { skip: process.platform === 'win32' }

const pathsIn = directory => [directory, ...readdirSync(directory, { withFileTypes: true }).flatMap(entry => {
  const path = join(directory, entry.name)
  return entry.isDirectory() ? pathsIn(path) : entry.isFile() ? [path] : []
})]
const exposedIn = directory => pathsIn(directory).filter(path => lstatSync(path).mode & 0o077).sort()

function expose(directory) {
  for (const path of pathsIn(directory)) chmodSync(path, lstatSync(path).isDirectory() ? 0o755 : 0o644)
}

async function newStore(t) {
  const directory = newDirectory(t)
  const doc = await openDoc(t, { directory, name: 'n'.repeat(200) })
  doc.put('file', await doc.attach(new Blob(['private'])))
  await doc.close()
  const copy = copyOf(t, directory)
  cpSync(FIRST_LAYOUT, copy, { recursive: true })
  return copy
}

test('a start makes an existing store private, in both layouts', ON_UNIX, async t => {
  const directory = await newStore(t)
  expose(directory)
  assert.ok(exposedIn(directory).length > 20)
  await openDoc(t, { directory, name: 'another' })
  assert.deepEqual(exposedIn(directory), [])
})

test("a start leaves the app's own files alone, and follows no link", ON_UNIX, async t => {
  const [directory, outside] = [await newStore(t), newDirectory(t)]
  mkdirSync(join(directory, 'store', 'reducers'))
  const files = [join(directory, 'package.json'), join(directory, 'store', 'reducers', 'state.json')]
  for (const path of [...files, join(outside, 'public.json')]) writeFileSync(path, '{}')
  symlinkSync(outside, join(directory, 'store', 'data', 'linked'))
  symlinkSync(join(outside, 'public.json'), join(directory, 'store', 'data', 'linked.json'))
  for (const each of [directory, outside]) expose(each)
  await openDoc(t, { directory, name: 'another' })
  assert.deepEqual(exposedIn(directory), [directory, join(directory, 'store'), join(directory, 'store', 'reducers'), ...files].sort())
  assert.deepEqual(exposedIn(outside), pathsIn(outside))
})
