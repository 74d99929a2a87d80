// A frozen sample of the first layout, which had a directory or a database for each document. The released package has written it in Node.
import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'

export const FIRST_LAYOUT = fileURLToPath(new URL('../fixtures/first-layout', import.meta.url))

/** A daemon has confirmed the titles of the first two documents, and nothing else. */
export const OLD_CONTENTS = {
  'notes/a': { title: 'Trip', body: 'Lisbon 🙂', votes: 3 },
  'notes/b': { title: 'Sent' },
  'notes/c': { title: 'Never sent' },
}
export const OLD_UNSENT = [{ name: 'notes/a', edits: 2, attachments: 0 }, { name: 'notes/c', edits: 1, attachments: 0 }]

export const oldDirectoryOf = name => readdirSync(FIRST_LAYOUT).find(entry => entry.startsWith(`${name.replace('/', '_')}-`))

/** The records of a document as `[key, bytes]`, with the bytes in an array that can be passed to a page. */
export function oldRecordsOf(name) {
  const directory = join(FIRST_LAYOUT, oldDirectoryOf(name))
  return readdirSync(directory).sort().map(file => [basename(file, '.record'), [...readFileSync(join(directory, file))]])
}
