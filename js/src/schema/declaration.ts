// Whether a typed handle writes by the rules of a declared document.

import type { Engine } from '../engine.js'
import { shared } from '../handles/shared.js'
import type { Field } from './records.js'
import type { Behaviour, Records } from './schema.js'

/** What the records are in a document with this outermost field. */
export function recordsOf({ isMovable, parts }: Field): Records {
  return isMovable === true || parts?.hasMovables === true ? 'movables' : 'maps'
}

/** A handle gets this from the schema that `as` was called with, and passes it on to those below it. */
export class Declaration {
  readonly outermost: Field
  /** Whether the outermost field describes the whole document. */
  readonly isRoot: boolean
  /** The records, if the schema itself is declared. */
  readonly declared: Records | undefined

  private constructor(outermost: Field, address: string) {
    this.outermost = outermost
    this.isRoot = address === ''
    this.declared = outermost.records
  }

  /** Each call of `as` with one schema gets the same declaration, and therefore the same handles below it. */
  static of(outermost: Field, engine: Engine, address: string): Declaration {
    return shared(engine, outermost, address, () => new Declaration(outermost, address))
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

/** Opens a field, or returns the handle that the app already has for it. */
export function openShared<Typed>(
  field: Behaviour<unknown, unknown, Typed>,
  engine: Engine,
  address: string,
  declaration: Declaration | undefined,
): Typed {
  const open = () => field.open(engine, address, declaration) as Typed & object
  return declaration === undefined ? open() : shared(declaration, field, address, open)
}
