// How initial content meets the daemon: it may create its document there, or give way to what is there.

import { checkBoolean, checkOptions } from './check.js'
import type { Engine } from './engine.js'
import { isEqual } from './equal.js'
import { MapHandle } from './handles/nested.js'
import type { Unsubscribe } from './types.js'
import { UndoManager } from './undo.js'

export interface InitializeOptions {
  /** Whether to send the content at once, which creates the document on the daemon. Each such call is an edit. The default is false. */
  create?: boolean | undefined
}

/** Unicode sets this character aside for internal use, so no key or origin of an app has it. */
const CREATION = '\ufdd0create'

/** Initial content travels with any edit. Stores, tabs, vaults and `logOut` therefore need to know nothing of a creation. */
function editInvisibly(engine: Engine): void {
  const root = new MapHandle(engine, '')
  // A manager that names the origin keeps the edit from those of the app.
  const undo = new UndoManager(root, { origins: [CREATION] })
  try {
    engine.transact(() => {
      root.put(CREATION, null)
      root.remove(CREATION)
    }, CREATION)
  } finally {
    undo.destroy()
  }
}

/** Runs `write`, which adds initial content and returns whether any was missing, and creates the document if the options say so. */
export function initializeWith(engine: Engine, options: InitializeOptions, write: () => boolean): boolean {
  const { create = false } = checkOptions(options, ['create'])
  checkBoolean(create, 'create')
  const hasWritten = write()
  // Even if nothing was missing, the content of an earlier call without the option may still wait for an edit.
  if (create) editInvisibly(engine)
  return hasWritten
}

/** Packed initial content, and the rules of its shape. */
type InitialContent = readonly [value: Uint8Array, rules: Uint8Array]

const initialContents = new WeakMap<Engine, readonly InitialContent[]>()

export function rememberInitialContent(engine: Engine, content: InitialContent): void {
  const known = initialContents.get(engine) ?? []
  if (!known.some((other) => isEqual(other, content))) initialContents.set(engine, [...known, content])
}

/** Gives a document without listeners the initial content that the app has given to another. */
export function initializeLike(engine: Engine, model: Engine): void {
  for (const [value, rules] of initialContents.get(model) ?? []) engine.raw.initialize(value, rules)
  engine.updated('remote')
}

/** The listeners of each document, by the address that has got initial content. */
const withdrawers = new WeakMap<Engine, Map<string, Unsubscribe>>()

/** If a sync shows that others had filled a key without the initial content, another call of `write` withdraws it there. */
export function withdrawAfterSync(engine: Engine, address: string, write: () => void): void {
  const listeners = withdrawers.get(engine) ?? new Map<string, Unsubscribe>()
  withdrawers.set(engine, listeners)
  listeners.get(address)?.()
  const stop = engine.onChange(({ conflicts }) => {
    if (conflicts.some(({ rule }) => rule === 'initialContent')) write()
  })
  listeners.set(address, stop)
}
