// An app with a workspace and a vault, which runs both in Node and in a page. It wrote fixtures/second-layout, and released.test.mjs
// opens that with it. Arguments and results are plain data, so that they can cross into a page.
import { listUnsent, openWorkspace } from '@sync-daemon/crdt'
import { createVault, listVaults, openVault } from '@sync-daemon/crdt/vault'

const index = { version: 1, row: doc => ({ title: doc.get('title') }) }

/** The open workspace and vault, as `notes` and `vault`. */
export const places = {}

export async function visit(place, name, use) {
  const doc = await places[place].open(name)
  const result = await use(doc)
  await doc.close()
  return result
}

export async function attach(doc, text) {
  doc.put('file', await doc.attach(new Blob([text], { type: 'text/plain' })))
}

/** The content of a document, with the text of its attachment in place of the reference. */
export async function contentOf(doc) {
  const content = doc.toJSON()
  if (content.file === undefined) return content
  const file = await doc.attachment(content.file)
  return { ...content, file: await file.text() }
}

export const app = {
  async create(options) {
    places.notes = await openWorkspace({ prefix: 'notes/', index, ...options })
    const { vault } = await createVault({ name: 'Ada', index, ...options })
    places.vault = vault
  },

  async open(options) {
    places.notes = await openWorkspace({ prefix: 'notes/', index, ...options })
    const [id] = await listVaults(options)
    places.vault = await openVault({ id, index, ...options })
  },

  /** What the app knows without loading a document. */
  async overview({ server, directory }) {
    const overview = { unsent: await listUnsent({ server, directory }), members: places.vault.members() }
    for (const [key, place] of Object.entries(places)) {
      await place.whenIndexed()
      const { rows, isComplete } = place.query().get()
      overview[key] = { list: place.list(), rows, isComplete }
    }
    return overview
  },

  read: (place, name) => visit(place, name, contentOf),
  put: (place, name, key, value) => visit(place, name, doc => doc.put(key, value)),
  invite: name => places.vault.invite({ role: 'writer', name }),

  async sync() {
    for (const place of Object.values(places)) await place.whenSynced()
  },

  async close() {
    for (const place of Object.values(places)) await place.close()
  },
}

globalThis.app = app
