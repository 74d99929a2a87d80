// Types into a plain workspace or a vault. It is a process of its own, so that its processor time is that of one client.

import { setTimeout as sleep } from 'node:timers/promises'

import { publishSelection } from '../../../dist/carets.js'
import { openWorkspace } from '../../../dist/node.js'
import { joinVault } from '../../../dist/vault-node.js'
import { Random } from '../inputs.js'
import { cpuTime } from '../stopwatch.js'

export interface Job {
  server: string
  directory: string
  name: string
  /** Without one, the document is in a plain workspace. */
  invitation: string | undefined
  hasCaret: boolean
  keys: number
}

export interface Typed {
  cpuMs: number
  text: string
}

const WARM_UP_KEYS = 40
/** The pauses between keys vary around 125 ms. */
const PAUSE_MS = [60, 190] as const

const { server, directory, name, invitation, hasCaret, keys } = JSON.parse(process.argv[2] ?? '') as Job
const workspace = await (invitation === undefined
  ? openWorkspace({ server, directory, prefix: name })
  : joinVault({ server, directory, invitation }))
const doc = await workspace.open(name)
const [text, random] = [doc.text('body'), new Random(1)]
// The published types leave out a field that the editors use.
const positions = text as unknown as Parameters<typeof publishSelection>[0]

async function type(count: number): Promise<void> {
  for (let key = 0; key < count; key++) {
    text.insert(text.length, random.integer(0, 5) === 0 ? ' ' : random.word(1))
    if (hasCaret) publishSelection(positions, doc.presence, text.length, text.length)
    await sleep(random.integer(...PAUSE_MS))
  }
  await doc.whenSynced()
}

if (hasCaret) doc.presence.update({ user: { name: 'Ada Lovelace', color: '#1971c2' } })
await type(WARM_UP_KEYS)
process.send?.('ready')
await new Promise((resolve) => process.once('message', resolve))
const start = cpuTime()
await type(keys)
process.send?.({ cpuMs: cpuTime() - start, text: text.toString() } satisfies Typed)
await new Promise((resolve) => process.once('disconnect', resolve))
process.exit()
