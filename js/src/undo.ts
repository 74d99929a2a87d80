import { checkArray, checkIndex, checkOptions, checkString, MAX_INDEX, wrongType } from './check.js'
import type { Engine } from './engine.js'
import { UndoCommand } from './generated/bindings.js'
import { Handle } from './handles/handle.js'

export interface UndoOptions {
  /** The origins of the transactions to track. By default, these are all that no other manager names. */
  origins?: readonly string[]
  /** Transactions within this many milliseconds of each other form one step. The default is 500. */
  captureTimeout?: number
  /** How many steps are kept. The default is 1,000. */
  maxSteps?: number
}

function checkLimit(limit: number, name: string): number {
  return limit === Infinity ? MAX_INDEX : checkIndex(limit, name)
}

/** Reverts this replica's edits and leaves those of others. Each transaction goes to one manager: the newest that tracks it. */
export class UndoManager {
  readonly #engine: Engine
  readonly #number: number

  /** It tracks edits anywhere in the document. With `origins`, any handle in the document can stand for it. */
  constructor(doc: Handle<unknown>, options: UndoOptions = {}) {
    if (!(doc instanceof Handle)) throw wrongType('doc', 'a Doc', doc)
    const {
      origins,
      captureTimeout = 500,
      maxSteps = 1000,
    } = checkOptions(options, ['origins', 'captureTimeout', 'maxSteps'])
    if (doc.address !== '' && origins === undefined) {
      throw new TypeError(
        'an UndoManager cannot be limited to one container; pass the document, and choose transactions by `origins`',
      )
    }
    const names =
      origins === undefined
        ? undefined
        : Array.from(checkArray(origins, 'origins'), (origin) => checkString(origin, 'an origin'))
    this.#engine = doc.engine
    this.#number = doc.engine.raw.createUndo(
      names,
      checkLimit(captureTimeout, 'captureTimeout'),
      checkLimit(maxSteps, 'maxSteps'),
    )
  }

  /**
   * Vue puts no proxy around an object that has a tag. Private members would be out of a proxy's reach.
   * @internal
   */
  get [Symbol.toStringTag](): string {
    return 'UndoManager'
  }

  get canUndo(): boolean {
    return this.steps > 0
  }

  /**
   * How many steps can be undone.
   * @internal
   */
  get steps(): number {
    return this.#run(UndoCommand.CountUndos)
  }

  get canRedo(): boolean {
    return this.#run(UndoCommand.CountRedos) > 0
  }

  /** Returns whether there was a step to undo. */
  undo(): boolean {
    return this.#edit(UndoCommand.Undo)
  }

  /** Returns whether there was a step to redo. */
  redo(): boolean {
    return this.#edit(UndoCommand.Redo)
  }

  /** Makes the next transaction a step of its own, however soon it follows. */
  stopCapturing(): void {
    this.#run(UndoCommand.StopCapturing)
  }

  clear(): void {
    this.#run(UndoCommand.Clear)
  }

  /** Stops tracking, and drops the steps. */
  destroy(): void {
    this.#engine.raw.destroyUndo(this.#number)
    this.#engine.unloadIfClosed()
  }

  #run(command: UndoCommand): number {
    return this.#engine.raw.undo(this.#number, command)
  }

  #edit(command: UndoCommand): boolean {
    const hadStep = this.#run(command) > 0
    this.#engine.updated('local')
    return hadStep
  }
}
