import { checkBoolean, checkFunction, checkIndex, checkOptions, wrongType } from '../check.js'
import { isEqual } from '../equal.js'
import { Listeners } from '../listeners.js'
import type { Unsubscribe } from '../types.js'

/** After more changes, sorting all rows again is faster than moving each. */
const MAX_MOVES = 64

export interface QueryOptions<Row> {
  where?: ((row: Row, name: string) => unknown) | undefined
  /** A field of the rows, a function of one row that returns what to sort by, or a function that compares two. Ties go by name. */
  orderBy?: (keyof Row & string) | ((a: Row, b: Row) => unknown) | undefined
  descending?: boolean | undefined
  offset?: number | undefined
  limit?: number | undefined
}

export interface QueryResult<Row> {
  readonly rows: readonly Row[]
  /** The name of each row's document. */
  readonly names: readonly string[]
  /** How many rows match, on all pages. */
  readonly total: number
  /** It is false until the first sync has finished and all documents have rows, so that "none" differs from "not yet". */
  readonly isComplete: boolean
  /** The documents that cannot or may not be read, and those for which `row` or a function of this query has thrown. */
  readonly errors: readonly { readonly name: string; readonly message: string }[]
}

/** The rows that queries look at. */
export interface Table<Row> {
  readonly rows: ReadonlyMap<string, Row>
  readonly errors: ReadonlyMap<string, string>
  readonly isComplete: boolean
  /** It grows with each change. */
  readonly revision: number
  onChange(listener: (names: ReadonlySet<string>) => void): Unsubscribe
}

type Match<Row> = readonly [name: string, row: Row]

function rank(value: unknown): string {
  const isMissing = value === null || value === undefined
  if (isMissing || Number.isNaN(value instanceof Date ? value.getTime() : value)) return '~'
  if (value instanceof Date) return 'date'
  // A document returns an integer as a number or as a bigint, depending on its size.
  return typeof value === 'bigint' ? 'number' : typeof value
}

/** Values of different types are in the order of their types, and missing ones come last. */
function compareValues(a: unknown, b: unknown): number {
  if (rank(a) !== rank(b)) return rank(a) < rank(b) ? -1 : 1
  return (a as string) < (b as string) ? -1 : (a as string) > (b as string) ? 1 : 0
}

function comparisonOf<Row>(orderBy: QueryOptions<Row>['orderBy']): (a: Row, b: Row) => number {
  if (orderBy === undefined) return () => 0
  if (typeof orderBy === 'string') return (a, b) => compareValues(a?.[orderBy], b?.[orderBy])
  if (typeof orderBy !== 'function') throw wrongType('orderBy', 'the name of a field or a function', orderBy)
  const keyOf = orderBy as (row: Row) => unknown
  return orderBy.length === 1 ? (a, b) => compareValues(keyOf(a), keyOf(b)) : (a, b) => Number(orderBy(a, b))
}

/** A page of the rows that match a condition. While it has subscribers, each change costs only the rows that it concerns. */
export class Query<Row> {
  readonly #table: Table<Row>
  readonly #where: (row: Row, name: string) => unknown
  readonly #compare: (a: Match<Row>, b: Match<Row>) => number
  readonly #offset: number
  readonly #limit: number
  readonly #listeners = new Listeners<QueryResult<Row>>()
  readonly #errors = new Map<string, string>()
  #matches: Match<Row>[] = []
  #revision: number | undefined
  #result: QueryResult<Row> | undefined
  #stopFollowing: Unsubscribe | undefined

  /** @internal */
  constructor(table: Table<Row>, options: QueryOptions<Row>) {
    const {
      where = () => true,
      orderBy,
      descending = false,
      offset = 0,
      limit = Infinity,
    } = checkOptions(options, ['where', 'orderBy', 'descending', 'offset', 'limit'])
    checkFunction(where, 'where')
    const [compare, sign] = [comparisonOf(orderBy), checkBoolean(descending, 'descending') ? -1 : 1]
    this.#table = table
    this.#where = where
    this.#compare = (a, b) => sign * (compare(a[1], b[1]) || compareValues(a[0], b[0]))
    this.#offset = checkIndex(offset, 'offset')
    this.#limit = limit === Infinity ? limit : checkIndex(limit, 'limit')
  }

  /**
   * Vue puts no proxy around an object that has a tag. Private members would be out of a proxy's reach.
   * @internal
   */
  get [Symbol.toStringTag](): string {
    return 'Query'
  }

  /** The present result. It stays the same object until something in it changes. */
  get(): QueryResult<Row> {
    if (this.#result === undefined || this.#revision !== this.#table.revision) this.#update(undefined)
    return this.#result as QueryResult<Row>
  }

  /** Calls the listener with the result, at once and after each change. */
  subscribe(listener: (result: QueryResult<Row>) => void): Unsubscribe {
    checkFunction(listener, 'listener')
    let last = this.get()
    const remove = this.#listeners.add((result) => {
      if (result !== last) listener((last = result))
    })
    this.#stopFollowing ??= this.#table.onChange((names) => {
      // `get` may have seen this change already.
      if (this.#revision !== this.#table.revision)
        this.#update(this.#revision === this.#table.revision - 1 ? names : undefined)
      this.#listeners.emit(this.get())
    })
    listener(last)
    return () => {
      remove()
      if (this.#listeners.size > 0) return
      this.#stopFollowing?.()
      this.#stopFollowing = undefined
    }
  }

  #match(name: string): Match<Row> | undefined {
    const row = this.#table.rows.get(name)
    try {
      this.#errors.delete(name)
      if (row === undefined || !this.#where(row, name)) return undefined
      const match: Match<Row> = [name, row]
      this.#compare(match, match) // finds a row that cannot be compared, before that ends a sort
      return match
    } catch (error) {
      this.#errors.set(name, error instanceof Error ? error.message : String(error))
      return undefined
    }
  }

  #update(changed: ReadonlySet<string> | undefined): void {
    if (changed === undefined) this.#errors.clear()
    const added = Array.from(changed ?? this.#table.rows.keys(), (name) => this.#match(name)).filter(
      (match) => match !== undefined,
    )
    const kept =
      changed === undefined
        ? []
        : changed.size === 0
          ? this.#matches
          : this.#matches.filter(([name]) => !changed.has(name))
    if (added.length > MAX_MOVES) this.#matches = kept.concat(added).sort(this.#compare)
    else {
      for (const match of added) kept.splice(this.#placeOf(match, kept), 0, match)
      this.#matches = kept
    }
    this.#revision = this.#table.revision

    const page = this.#matches.slice(this.#offset, this.#offset + this.#limit)
    const errors = [...this.#table.errors, ...this.#errors].map(([name, message]) => ({ name, message }))
    const result = {
      rows: page.map(([, row]) => row),
      names: page.map(([name]) => name),
      total: this.#matches.length,
      isComplete: this.#table.isComplete,
      errors,
    }
    if (!isEqual(result, this.#result)) this.#result = Object.freeze(result)
  }

  #placeOf(match: Match<Row>, sorted: readonly Match<Row>[]): number {
    let [low, high] = [0, sorted.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#compare(sorted[middle] as Match<Row>, match) < 0) low = middle + 1
      else high = middle
    }
    return low
  }
}
