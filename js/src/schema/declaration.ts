// Whether a typed handle writes by the rules of a declared document.

import type { Engine } from '../engine.js'
import type { Field } from './records.js'
import type { Records } from './schema.js'

/** What the records are in a document with this outermost field. */
export function recordsOf({ isMovable, parts }: Field): Records {
  return isMovable === true || parts?.hasMovables === true ? 'movables' : 'maps'
}

/** A handle gets this from the schema that `as` was called with, and passes it on to those below it. */
export class Declaration {
  private readonly outermost: Field
  /** The records, if the schema itself is declared. */
  readonly declared: Records | undefined

  constructor(outermost: Field, declared?: Records) {
    this.outermost = outermost
    this.declared = declared
  }

  /** Vue puts no proxy around an object that has a tag. */
  get [Symbol.toStringTag](): string {
    return 'Declaration'
  }

  /** Undefined unless the schema or the document is declared. Each edit asks again, because a sync may declare the document. */
  recordsIn(engine: Engine): Records | undefined {
    return this.declared ?? (engine.isDeclared ? recordsOf(this.outermost) : undefined)
  }
}
