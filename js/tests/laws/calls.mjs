// Makes an action on a document through typed handles, and saves and loads one.
import { Doc, schema as s } from '@sync-daemon/crdt'
import { copyOf, isContainer, pointer, valueAt } from './action.mjs'
import { FIELDS, isCollection, isUnion, typeAt, VARIANTS } from './schema.mjs'

/** Each way to store a document, as a function that returns the loaded one. */
export const FORMS = {
  file: (doc, id) => Doc.load(doc.save(), { id }),
  quick: (doc, id) => Doc.load(doc.saveQuickly(), { id }),
  fork: (doc, id) => doc.fork({ id }),
  delta(doc, id) {
    const loaded = new Doc({ id })
    loaded.apply(doc.deltaSince())
    return loaded
  },
}

/** The app that makes the calls. */
export class App {
  /** A type that is used twice has one schema, as in an app. */
  #schemas = new Map()
  #namesMovables
  #renamesFields

  constructor(type, { isDeclared, namesMovables, renamesFields }) {
    this.type = type
    this.#namesMovables = namesMovables
    this.#renamesFields = renamesFields
    this.schema = isDeclared ? s.declared(this.#schemaOf(type)) : this.#schemaOf(type)
  }

  #schemaOf(type) {
    if (!this.#schemas.has(type)) this.#schemas.set(type, this.#build(type))
    return this.#schemas.get(type)
  }

  #memberSchemaOf(type) {
    return this.#namesMovables && type.hasId ? s.movable(this.#schemaOf(type)) : this.#schemaOf(type)
  }

  #fieldOf(name, type) {
    return this.#renamesFields ? s.storedAs(this.#storedKey(name), this.#schemaOf(type)) : this.#schemaOf(type)
  }

  /** An app that renames its fields stores them in capitals, except for ids and tags. */
  #storedKey(key) {
    const isRenamed = this.#renamesFields && FIELDS.includes(key) && !['id', 'kind'].includes(key)
    return isRenamed ? key.toUpperCase() : key
  }

  /** Gives a stored value the app's names for its fields. */
  named(value) {
    if (!this.#renamesFields || !isContainer(value)) return value
    if (Array.isArray(value)) return value.map(element => this.named(element))
    return Object.fromEntries(Object.entries(value).map(([key, part]) => [key.toLowerCase(), this.named(part)]))
  }

  #build(type) {
    switch (type.kind) {
      case 'plain': return s.string()
      case 'text': return s.text()
      case 'counter': return s.counter()
      case 'set': return (type.doRemovalsWin ? s.removeWinsSet : s.set)(s.string())
      case 'optional': return s.optional(this.#schemaOf(type.part))
      case 'list': return s.list(this.#memberSchemaOf(type.part))
      case 'keyed': return s.record(this.#memberSchemaOf(type.part))
    }
    const objectOf = variant => {
      const names = Object.keys(type.fields).filter(name => name === variant || !VARIANTS.includes(name))
      const fields = Object.fromEntries(names.map(name => [name, this.#fieldOf(name, type.fields[name])]))
      return s.object(type.hasId ? { id: s.string(), ...fields } : fields)
    }
    return isUnion(type) ? s.union('kind', Object.fromEntries(VARIANTS.map(variant => [variant, objectOf(variant)]))) : objectOf()
  }

  read(doc) {
    return copyOf(doc.as(this.schema).toJSON())
  }

  /** `after` is the whole value that the app wants, and `written` the path of the changed part in it. */
  make(doc, action, before, { after, written }) {
    const open = path => this.#handleAt(doc, path, action.findsRecord ? before : undefined)
    const { edit, path, way } = action
    const values = { before, after }
    if (edit === 'overwrite') this.#overwrite(inVariant(open(path.slice(0, -1))), this.#storedKey(path.at(-1)), way)
    else if (way !== 'direct') this.#writeWhole(open, path.slice(0, action.depth), way, values)
    else if (edit === 'convert') this.#writeWhole(open, path, 'put', values)
    else if (edit === 'add' || edit === 'take') editLeaf(open(path), typeAt(this.type, path), action.value)
    else this.#editParent(open, action, written.at(-1), valueAt(after, written))
  }

  #editParent(open, { edit, path, from, suffix }, key, value) {
    const parent = inVariant(open(path.slice(0, -1)))
    const isList = parent.kind === 'list'
    const place = isList ? Number(key) : key
    if (edit === 'move') {
      parent.moveHere(place, open(from))
    } else if (edit === 'copy') {
      parent.copyHere(place, open(from), { newId: id => id + suffix })
    } else if (edit === 'cut' || value === undefined) {
      parent.delete(place)
    } else if (!isList) {
      parent.put(place, value)
    } else if (edit === 'set' && typeAt(this.type, path).kind === 'plain') {
      parent.at(place).set(value)
    } else {
      // A typed list has no `put`.
      if (edit === 'set') parent.delete(place)
      if (place === parent.length) parent.push(value)
      else parent.insert(place, value)
    }
  }

  /** Writes the value at a path, or the nearest one around it that has a call for that. */
  #writeWhole(open, path, way, values) {
    const [type, value, above] = [typeAt(this.type, path), valueAt(values.after, path), path.slice(0, -1)]
    const isElement = typeAt(this.type, above).kind === 'list'
    // The handle of a record would change its id, and not replace it.
    const isSameRecord = valueAt(values.before, path)?.id === value?.id
    if (way === 'put' && path.length > 0 && !isElement && value !== undefined) {
      inVariant(open(above)).put(path.at(-1), value)
    } else if (isCollection(type) || (type.kind === 'object' && !isUnion(type) && isSameRecord)) {
      open(path).reconcile(value)
    } else {
      this.#writeWhole(open, above, way, values)
    }
  }

  /** Makes the write of another release, whose schema has a string under the key, or which has no schema. */
  #overwrite({ untyped }, key, way) {
    const other = untyped.as(s.object({ [key]: s.string() }))
    if (way === 'direct') untyped.put(key, 'other')
    else if (way === 'put') other.put(key, 'other')
    else other.reconcile({ [key]: 'other' })
  }

  /** With the app's `view`, the walk starts at the last record on the path that `findRecord` finds. */
  #handleAt(doc, path, view) {
    let handle = doc.as(this.schema)
    for (const [index, key] of path.entries()) {
      const place = path.slice(0, index + 1)
      const id = valueAt(view, place)?.id
      const isMember = id !== undefined && isCollection(typeAt(this.type, path.slice(0, index)))
      const found = isMember ? doc.findRecord(id) : undefined
      if (found?.path === pointer(place.map(step => this.#storedKey(step)))) handle = found.as(this.#memberSchemaOf(typeAt(this.type, place)))
      else handle = inVariant(handle).at(handle.kind === 'list' ? Number(key) : key)
    }
    return handle
  }
}

/** The handle for the fields of a union. Any other handle stays as it is. */
const inVariant = handle => ('variant' in handle ? handle.as(handle.variant) : handle)

/** Adds a value to a text, a set or a counter. Without one, it removes the first character or member. */
function editLeaf(leaf, { kind }, value) {
  if (kind === 'text' && value === undefined) leaf.delete(0, 1)
  else if (kind === 'text') leaf.insert(leaf.length, value)
  else if (value === undefined) leaf.delete(leaf.toJSON()[0])
  else leaf.add(value)
}
