// Runs in Vitest, whose DOMs replace some of Node's globals. `../vitest.test.mjs` starts it.
import { Blob as NodeBlob, Buffer } from 'node:buffer'
import { Doc, logOut, MemoryStore, openWorkspace, schema } from '@sync-daemon/crdt'
import { createVault, joinVault } from '@sync-daemon/crdt/vault'
import { expect, onTestFinished, test } from 'vitest'

const server = process.env.SYNC_SERVER
const BYTES = [0, 1, 128, 255]
const numbersIn = async blob => [...new Uint8Array(await blob.arrayBuffer())]
const newPrefix = () => `${crypto.randomUUID()}/`

async function openDevice(prefix, more) {
  const workspace = await openWorkspace({ prefix, server, store: new MemoryStore(), ...more })
  onTestFinished(() => workspace.close())
  return workspace
}

test.each([
  ['an array', () => new Uint8Array(BYTES)],
  ['a Buffer', () => Buffer.from(BYTES)],
  ['a Blob', () => new Blob([new Uint8Array(BYTES)])],
  ['a File', () => new File([new Uint8Array(BYTES)], 'picture.png', { type: 'image/png' })],
  ['a Blob of Node', () => new NodeBlob([Buffer.from(BYTES)])],
])('%s reaches another device as an attachment', async (_, makeFile) => {
  const prefix = newPrefix()
  const ada = await openDevice(prefix)
  const bob = await openDevice(prefix)
  const reference = await ada.update(`${prefix}a`, doc => doc.attach(makeFile()))
  await ada.whenSynced()
  const { signal } = new AbortController()
  const file = await bob.update(`${prefix}a`, doc => doc.attachment(reference, { signal }))
  expect(await numbersIn(file)).toEqual(BYTES)
  await bob.update(`${prefix}a`, doc => doc.forgetAttachment(reference))
})

test('a signal ends the wait for an attachment', async () => {
  const prefix = newPrefix()
  const doc = await (await openDevice(prefix)).open(`${prefix}a`)
  const controller = new AbortController()
  const missing = { hash: '0'.repeat(64), size: 1, type: 'text/plain' }
  const waiting = doc.attachment(missing, { signal: controller.signal, onProgress: () => controller.abort() })
  await expect(waiting).rejects.toMatchObject({ name: 'AbortError' })
})

test('bytes of either realm are values, rows and saved documents', async () => {
  const prefix = newPrefix()
  const index = { version: 1, row: doc => ({ bytes: doc.get('plain') }) }
  const workspace = await openDevice(prefix, { index })
  const doc = await workspace.open(`${prefix}a`)
  doc.put('plain', Buffer.from(BYTES))
  doc.initialize({ typed: Buffer.from(BYTES) }, schema.object({ typed: schema.bytes() }))
  await workspace.whenSynced()
  expect([...workspace.query().get().rows[0].bytes]).toEqual(BYTES)

  const saved = await new NodeBlob([doc.save()]).arrayBuffer()
  expect([...Doc.load(saved).get('typed')]).toEqual(BYTES)
})

test('the status says why a server is no daemon', async () => {
  const workspace = await openDevice(newPrefix(), { server: `${server}/v1/elsewhere` })
  await expect.poll(() => workspace.status.error?.code, { timeout: 20_000 }).toBe('connection-refused')
})

test('the members of a vault share a document and its attachment', async () => {
  const { vault: ada } = await createVault({ server, store: new MemoryStore(), name: 'Ada' })
  onTestFinished(() => ada.close())
  await ada.update('a', async doc => doc.put('file', await doc.attach(new Uint8Array(BYTES))))
  const invitation = await ada.invite({ role: 'writer', name: 'Bob' })
  const bob = await joinVault({ server, store: new MemoryStore(), invitation })
  onTestFinished(() => bob.close())
  await ada.whenSynced()
  await bob.whenSynced()
  const file = await bob.update('a', doc => doc.attachment(doc.get('file')))
  expect(await numbersIn(file)).toEqual(BYTES)
})

test('a user logs out', async () => {
  const store = new MemoryStore()
  const workspace = await openDevice(newPrefix(), { store })
  await workspace.whenSynced()
  expect(await logOut({ store })).toBe(true)
  expect(workspace.status.error.code).toBe('logged-out')
})
