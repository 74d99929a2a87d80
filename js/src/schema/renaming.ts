// The fields of an object that have another name in the app than in the document.

import { checkString } from '../check.js'
import { isIdField } from '../ids.js'
import { checkSchema, Schema } from './schema.js'

/**
 * Stores a field of an object under this key instead of its name, so that a release can rename it while older ones still run. It
 * goes around the whole field, as in `summary: storedAs('notes', text())`. The id of a record cannot be renamed.
 */
export function storedAs<Inner extends Schema>(key: string, inner: Inner): Inner {
  const { kind, behaviour } = checkSchema(inner, 'inner')
  return new Schema(kind, behaviour, checkString(key, 'key')) as Inner
}

/** The key under which a document has the field of this name. */
export function storedKeyOf(name: string, field: Schema): string {
  return field.storedKey ?? name
}

/** The fields of an object by their stored keys. Throws if two have the same one. */
export function byStoredKeys(fields: ReadonlyMap<string, Schema>): Map<string, Schema> {
  const stored = new Map<string, Schema>()
  const names = new Map<string, string>()
  for (const [name, field] of fields) {
    const key = storedKeyOf(name, field)
    const rival = names.get(key)
    if (rival !== undefined)
      throw new TypeError(`the fields "${rival}" and "${name}" are both stored as "${key}"`)
    names.set(key, name)
    stored.set(key, field)
  }
  return stored
}

/**
 * Returns a function that throws if a renamed field has the name of an id, because the app and the document could then
 * disagree about which record is which. The module knows the names of ids, and it may be loaded only after a schema was defined.
 */
export function guardOfIds(fields: ReadonlyMap<string, Schema>): () => void {
  const unchecked = [...fields].filter(([name, field]) => storedKeyOf(name, field) !== name)
  return () => {
    if (unchecked.length === 0) return
    for (const [name, field] of unchecked) {
      const key = storedKeyOf(name, field)
      const id = [name, key].find(isIdField)
      if (id !== undefined)
        throw new TypeError(
          `the field "${name}" cannot be stored as "${key}", because "${id}" names a record's id`,
        )
    }
    unchecked.length = 0
  }
}
