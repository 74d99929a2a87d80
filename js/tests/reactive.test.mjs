// Documents, workspaces and other objects threw when an app kept them in Vue's ref, because a proxy cannot reach private members.
import './editors/environment.mjs'
import assert from 'node:assert/strict'
import * as crdt from '@sync-daemon/crdt'
import { bindInput } from '@sync-daemon/crdt/input'
import * as vaults from '@sync-daemon/crdt/vault'
import { proxy as svelteState } from 'svelte/internal/client'
import { reactive, readonly, ref } from 'vue'
import { TITLES, test } from './support/devices.mjs'
import { Daemon, defer } from './support/index.mjs'

const { Doc, MemoryStore, schema: s } = crdt

const KEEPERS = {
  ref: value => ref(value).value,
  reactive: value => reactive({ value }).value,
  readonly: value => readonly({ value }).value,
  $state: value => svelteState({ value }).value,
}

/** Whether it is an object of one of the package's classes. */
const isInstance = value => typeof value === 'object' && value !== null && !(value.constructor.name in globalThis)

/** These objects, and all that their properties and getters lead to, except through the internal ones. */
function reachableFrom(roots) {
  const found = new Set(roots)
  for (const object of found) {
    for (const key in object) {
      if (!['engine', 'locator', 'raw', 'content', 'lateEdits'].includes(key) && isInstance(object[key])) found.add(object[key])
    }
    for (const key of ['presence', 'trash']) {
      if (isInstance(object[key])) found.add(object[key])
    }
  }
  return [...found]
}

for (const [name, keep] of Object.entries(KEEPERS)) {
  test(`${name} leaves the objects of every exported class alone`, () => {
    const classes = Object.values({ ...crdt, ...vaults }).filter(exported => /^class\b/.test(typeof exported === 'function' ? exported : ''))
    assert.ok(classes.length > 20)
    for (const type of classes) {
      // An error gets its tag from its constructor.
      const object = type === crdt.SyncError ? new type({ code: 'closed', message: '' }) : Object.create(type.prototype)
      assert.ok(keep(object) === object, type.name)
    }
  })

  test(`${name} leaves the objects that calls return alone`, async t => {
    const { url: server } = await Daemon.create(t)
    const notes = await crdt.openWorkspace({ prefix: 'notes/', store: new MemoryStore(), index: TITLES })
    defer(t, () => notes.close())
    const { vault } = await vaults.createVault({ server, store: new MemoryStore(), name: 'Ada' })
    defer(t, () => vault.close())
    const doc = await notes.open('notes/a')
    const binding = bindInput(document.createElement('input'), doc.text('title'))
    const shape = s.object({ tags: s.list(s.string()) })
    const objects = reachableFrom([doc, await vault.open('a'), notes.query(), binding, shape, doc.as(shape)])
    for (const object of objects) assert.ok(keep(object) === object, object.constructor.name)
  })

  test(`calls take plain data that is kept in ${name}`, async t => {
    const options = keep({ prefix: 'notes/', store: new MemoryStore(), index: TITLES })
    const notes = keep(await crdt.openWorkspace(options))
    defer(t, () => notes.close())
    const doc = keep(await notes.open('notes/a'))
    const content = { tags: ['a'], bytes: new Uint8Array([1]) }
    doc.put('content', keep(content))
    doc.presence.update(keep({ user: { name: 'Ada' } }))
    const reference = keep(await doc.attach(new Uint8Array(3)))
    assert.equal((await doc.attachment(reference)).size, 3)
    const copy = keep(new Doc())
    copy.apply(doc.deltaSince(keep(copy.version)))
    assert.deepEqual(copy.toJSON(), { content })
  })
}
