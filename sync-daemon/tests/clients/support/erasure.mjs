// Finding out whether a daemon still has deleted Yjs content.
import { randomBytes } from 'node:crypto'
import * as Y from 'yjs'
import { Backend } from './backend.mjs'
import { saved } from './yjs.mjs'

export const SECRET = 'correct horse battery staple'

/** Whether a daemon that runs with `--yjs-keep-deleted` hands out the secret. */
export const hasSecret = async (daemon, name) => (await new Backend(daemon).download(name)).includes(SECRET)

/** Has a Hocuspocus client save the secret in its text, and then delete it. Returns a copy of the document from between. */
export async function typeAndDelete(client) {
  const [text, copy] = [client.doc.getText('text'), new Y.Doc()]
  await saved(client)
  text.insert(0, `<${SECRET}>`)
  await saved(client)
  Y.applyUpdate(copy, Y.encodeStateAsUpdate(client.doc))
  text.delete(1, SECRET.length)
  await saved(client)
  return copy
}

/** Has a Hocuspocus client replace a value of 100 kB, each time after the last one is saved. */
export async function overwrite(client, times) {
  for (let time = 0; time < times; time++) {
    client.doc.getMap('map').set('scene', randomBytes(75_000).toString('base64'))
    await saved(client)
  }
}
