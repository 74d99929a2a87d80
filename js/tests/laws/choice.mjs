// Draws the next steps of a user from what that user sees.
import { apply, isContainer, parts, startsWith, valueAt } from './action.mjs'
import { FORMS } from './calls.mjs'
import { isCollection, isUnion, typeAt, VARIANTS } from './schema.mjs'

/** The edits that change the value at their path. The others change its parent. */
const EDITS_IN_PLACE = ['set', 'add', 'take', 'convert']

export class Chooser {
  constructor(random, fresh, script, { view, clipboard }) {
    Object.assign(this, { random, fresh, script, view, clipboard })
  }

  steps() {
    const { random, script } = this
    const draw = random.below(24)
    const [undos, redos] = ['undo', 'redo'].map(kind => count => Array(count).fill({ kind }))
    const count = 1 + random.below(3)
    if (draw < 5 && script.users > 1) return [{ kind: 'merge', from: random.below(script.users) }]
    if (draw === 5 || draw === 6) return undos(count)
    if (draw === 7) return redos(1)
    if (draw === 8 || draw === 9) return [...undos(count), ...redos(count)]
    if (draw === 10) return [count === 1 ? { kind: 'emptyTrash' } : { kind: 'restore', nth: random.below(2) }]
    if (draw === 11) return [{ kind: 'reload', form: random.pick(Object.keys(FORMS)), isNewSession: random.below(2) === 0 }]
    if (draw === 12 || draw === 13) return this.#drag()
    return [this.#transaction(draw >= 14 && draw <= 16 ? 2 : 1)]
  }

  #transaction(count) {
    const actions = []
    // Many draws find nothing to act on, such as a union in a schema without one.
    for (let tries = 0; tries < 8 * count && actions.length < count; tries++) {
      const action = this.#action()
      const result = action && apply(action, this.view, this.clipboard)
      if (result === undefined) continue
      this.view = result.after
      actions.push(this.#byAnyWay(action))
    }
    return { kind: 'edit', actions }
  }

  /** Moves a value with two writes, in either order. */
  #drag() {
    const journey = this.#journey()
    if (journey === undefined) return []
    const cut = { edit: 'cut', path: journey.from }
    const actions = this.random.pick([[cut, { edit: 'paste', path: journey.path }], [{ edit: 'repeat', ...journey }, cut]])
    return actions.map(action => ({ kind: 'edit', actions: [this.#byAnyWay(action)] }))
  }

  #action() {
    const { random, fresh } = this
    const draw = random.below(20)
    if (draw < 4) return this.#at(isCollection, (path, type) => this.#addition(path, type))
    if (draw < 7) return this.#atMember(path => ({ edit: 'cut', path }))
    if (draw < 11) return this.#at(type => (type.kind === 'plain') === draw < 9, (path, type) => ({ edit: 'set', path, value: fresh.value(type) }))
    if (draw < 14) {
      return this.#at(type => ['text', 'set', 'counter'].includes(type.kind), (path, type) =>
        random.below(6) === 0 ? { edit: 'take', path } : { edit: 'add', path, value: type.kind === 'counter' ? fresh.bit() : fresh.character() })
    }
    if (draw < 15) {
      const variant = random.pick(VARIANTS)
      return this.#at(isUnion, (path, type) => ({ edit: 'convert', path, variant, value: fresh.value(typeAt(type, [variant])) }))
    }
    if (draw < 19) {
      const journey = this.#journey()
      return journey && (draw < 18 ? { edit: 'move', ...journey } : { edit: 'copy', ...journey, suffix: `-${fresh.name()}${this.script.steps.length}` })
    }
    if (random.below(2) === 0) return this.#at((type, path) => isCollection(type) && !isCollection(this.#typeAt(path.slice(0, -1))), path => ({ edit: 'overwrite', path }))
    const path = this.clipboard && this.#placeFor(this.clipboard.path, this.clipboard.value)
    return path && { edit: 'paste', path }
  }

  /** The app makes the call that is meant for the edit, or writes the whole value that is `depth` keys below the root. */
  #byAnyWay(action) {
    const { edit, path, from } = action
    // The value that is written has to hold all that the edit changes.
    let deepest = EDITS_IN_PLACE.includes(edit) ? path.length : path.length - 1
    if (edit === 'move') while (!startsWith(from.slice(0, -1), path.slice(0, deepest))) deepest--
    const way = edit === 'copy' ? 'direct' : this.random.pick(['direct', 'direct', 'reconcile', 'put'])
    return { ...action, way, depth: this.random.below(deepest + 1), findsRecord: this.random.below(3) === 0 }
  }

  #typeAt(path) {
    return typeAt(this.script.schema, path)
  }

  /** Calls `make` for any wanted part below the root. The absent objects count as parts. */
  #at(isWanted, make) {
    const paths = []
    for (const [path, value] of parts(this.view)) {
      const type = this.#typeAt(path)
      if (type === undefined) continue
      if (path.length > 0) paths.push(path)
      const optionals = Object.keys(value.title === undefined && path.length > 0 ? {} : (type.fields ?? type.part?.fields ?? {}))
        .filter(name => typeAt(type, [name]).kind === 'optional' && (!VARIANTS.includes(name) || value.kind === name))
      paths.push(...optionals.filter(name => value[name] === undefined).map(name => [...path, name]))
    }
    const path = this.random.pick(paths.filter(path => isWanted(this.#typeAt(path), path)))
    return path && make(path, this.#typeAt(path))
  }

  /** Calls `make` for any element of a list, or entry of a keyed collection. */
  #atMember(make) {
    return this.#at((_, path) => isCollection(this.#typeAt(path.slice(0, -1))), make)
  }

  #addition(collection, type) {
    const [key, value] = this.fresh.entry(type.part)
    const path = this.#placeIn(collection, key, value.id)
    return path && { edit: 'insert', path, value }
  }

  /** A container in a collection, and another place of its type. */
  #journey() {
    return this.#atMember((from, type) => {
      const path = type.kind === 'plain' ? undefined : this.#placeFor(from, valueAt(this.view, from))
      return path && { from, path }
    })
  }

  #placeFor(from, value) {
    return this.#at(type => isCollection(type) && type.part === this.#typeAt(from), collection => {
      const isReordering = from.length === collection.length + 1 && startsWith(from, collection)
      const id = isContainer(value) ? value.id : undefined
      return this.#placeIn(collection, id ?? this.fresh.name(), isReordering ? undefined : id)
    })
  }

  /** A list takes no second record with one id. */
  #placeIn(collection, key, id) {
    const list = valueAt(this.view, collection)
    if (!Array.isArray(list)) return [...collection, key]
    const isTaken = id !== undefined && list.some(other => other.id === id)
    return isTaken ? undefined : [...collection, String(this.random.below(list.length + 1))]
  }
}
