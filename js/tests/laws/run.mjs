// Plays the steps of a script on documents, and checks the laws after each.
import { isDeepStrictEqual } from 'node:util'
import { Doc, UndoManager } from '@sync-daemon/crdt'
import { idOf } from '../doc/random.mjs'
import { allowEmptyEntries, allowKeptFields, apply, parts, valueAt } from './action.mjs'
import { App, FORMS } from './calls.mjs'
import { checkTrash, demand, holders, idsIn, isBit, isRecord, Knowledge, Ledger, route, show, tokens, without } from './ledger.mjs'
import { isUnion, present, typeAt, VARIANTS } from './schema.mjs'

const PLAIN_DATA = 'a document is plain data'

class User {
  /** The `value` that has been cut, with its `path` and its `route` at that time. */
  clipboard
  knowledge = new Knowledge()
  /** The first law holds until a user receives the edits of another. */
  isAlone = true
  #latest

  constructor(app, script, doc) {
    this.app = app
    this.script = script
    this.startSession(doc)
  }

  startSession(doc) {
    this.doc = doc
    // An app passes its initial content at every start.
    if (this.script.isInitial) doc.initialize(this.script.start, this.app.schema)
    this.undo = new UndoManager(doc, { captureTimeout: 0 })
    this.forgetSteps()
  }

  forgetSteps() {
    this.undo.clear()
    // These are the values before the steps that can be undone, and after those that can be redone.
    this.past = []
    this.future = []
  }

  /** Finding the conflicts takes most of a run's time, so a sight is kept until the next event. */
  sight() {
    const version = show(this.doc.version)
    if (this.#latest?.version !== version) this.#latest = { version, sight: this.sightOf(this.doc) }
    return this.#latest.sight
  }

  sightOf(doc) {
    const losers = this.isAlone ? [] : doc.conflicts().flatMap(({ losers }) => losers)
    // A map or list is reported as a string of JSON.
    const conflicts = losers.map(({ value }) => (/^[[{]/.test(value) ? JSON.parse(value) : value))
    const unknown = allowUnknownFields(this.script.schema, this.app.named(doc.toJSON()))
    const trash = doc.trash.list().map(({ value }) => this.app.named(value))
    return { value: this.app.read(doc), trash, conflicts: this.app.named(conflicts), unknown }
  }

  expect(wanted, step, trashedIds = new Set()) {
    if (!this.isAlone) return
    const shown = allowKeptFields(this.sight().value, wanted, trashedIds)
    demand(isDeepStrictEqual(allowEmptyEntries(shown), allowEmptyEntries(wanted)), PLAIN_DATA, () => `${step} gives ${show(shown)} instead of ${show(wanted)}`)
  }

  restore(nth, before) {
    const entry = this.doc.trash.list()[nth]
    if (entry === undefined) return
    try {
      this.doc.trash.restore(entry.id)
    } catch (error) {
      if (!/old place/.test(error.message)) throw error
      this.expect(before, 'a refused restore')
      return
    }
    // Nothing is lost, and only the content of the entry is new.
    const after = this.sight().value
    const wrong = [...without(tokens(before), tokens(after)), ...without(tokens(after), tokens([before, entry.value]))]
    demand(!this.isAlone || wrong.length === 0, PLAIN_DATA, () => `restoring ${show(entry.value)} in ${show(before)} gives ${show(after)}`)
  }
}

export class Run {
  #ledger = new Ledger()
  #now = 1000
  #script
  #app
  #users
  #setTime

  constructor(script, setTime) {
    this.#script = script
    this.#app = new App(script.schema, script.mode)
    this.#setTime = setTime
    setTime(this.#now)

    const first = new Doc({ id: idOf(100) })
    if (!script.isInitial) first.as(this.#app.schema).reconcile(script.start)
    this.#users = Array.from({ length: script.users }, (_, index) => new User(this.#app, script, first.fork({ id: idOf(index + 1) })))
    for (const user of this.#users) {
      this.#ledger.noteWish(user.knowledge, undefined, script.start)
      user.expect(script.start, 'the start')
    }
  }

  /** What a user chooses the next action from. */
  desk(index) {
    const user = this.#users[index]
    return { view: user.sight().value, clipboard: user.clipboard }
  }

  step(step) {
    this.#now += 1000
    this.#setTime(this.#now)
    const user = this.#users[step.user]
    if (step.kind === 'merge') {
      this.#merge(user, this.#users[step.from])
      return
    }
    const before = user.sight()
    if (step.kind === 'reload') this.#reload(user, step, before)
    else if (step.kind === 'undo' || step.kind === 'redo') this.#travel(user, step.kind, before.value)
    else this.#change(user, step, before.value)
    const after = user.sight()
    this.#ledger.noteRemovals(user.knowledge, before, after)
    this.#check(user, after)
  }

  /** Lets all users receive everything. */
  finish() {
    const [first, ...others] = this.#users
    for (const other of others) this.#merge(first, other)
    for (const other of others) {
      this.#merge(other, first)
      const [ours, theirs] = [first.sight(), other.sight()]
      demand(isDeepStrictEqual(ours, theirs), 'replicas converge', () => `one replica has ${show(ours)}, and another ${show(theirs)}`)
    }
  }

  #change(user, step, before) {
    const { steps } = user.undo
    if (step.kind === 'edit') {
      user.doc.transact(() => {
        for (const action of step.actions) this.#edit(user, action)
      })
    } else if (step.kind === 'restore') {
      user.restore(step.nth, before)
    } else {
      user.doc.trash.empty()
      // Emptying cannot be undone, so the steps that need the trash are void.
      user.forgetSteps()
    }
    if (user.undo.steps > steps) {
      user.past.push(before)
      user.future = []
    } else {
      user.expect(before, 'a step that cannot be undone')
    }
  }

  #edit(user, action) {
    const before = user.sight()
    const result = this.#fits(user, action, before.value) ? apply(action, before.value, user.clipboard) : undefined
    if (result === undefined) return
    this.#note(user, action, before, result)

    this.#app.make(user.doc, action, before.value, result)
    user.expect(result.after, 'the edit', idsIn(before.trash))
    const sight = user.sight()
    this.#ledger.noteRemovals(user.knowledge, before, sight)
    const written = valueAt(result.after, result.written)
    const knownIds = idsIn([before.value, before.trash])
    if (holders(written).some(([, { id }]) => knownIds.has(id))) this.#ledger.allowLateEdits(user.knowledge, written, sight.value)
    if (this.#script.mode.isDeclared) checkTrash(sight, before.value, result.after)
  }

  /** An action may have been drawn for another value, if it is the second half of a drag or its script is being shrunk. */
  #fits(user, { edit, path, from }, before) {
    const type = typeAt(this.#script.schema, path)
    const source = edit === 'paste' ? user.clipboard?.path : from
    const isInOtherVariant = VARIANTS.includes(path.at(-1)) && valueAt(before, path.slice(0, -1))?.kind !== path.at(-1)
    return type !== undefined && !isInOtherVariant && (source === undefined || typeAt(this.#script.schema, source) === type)
  }

  /** Tells the ledger what an action is meant to do. */
  #note(user, { edit, path, from, way }, before, { after, written }) {
    const ledger = this.#ledger
    ledger.noteWish(user.knowledge, before.value, after)
    const [old, value] = [valueAt(before.value, path), valueAt(after, written)]
    if (edit === 'cut') user.clipboard = { value: old, path, route: route(before.value, path) }
    if (edit === 'copy') ledger.allowCopy(value)
    if (['cut', 'copy', 'add', 'take'].includes(edit)) return
    // Without an id, another variant is another value.
    if (edit === 'convert' && value.id === undefined) ledger.allowCopy(value)

    if (edit === 'paste' || from !== undefined) {
      ledger.allowMove(from === undefined ? user.clipboard.route : route(before.value, from), route(after, written))
      if (edit === 'move' && way === 'direct') return
      const isNamed = () => holders([before.value, before.trash]).filter(([, { id }]) => id === value.id).length === 1 && isRecord(from, value.id) && isRecord(written, value.id)
      if (!(edit === 'move' && value.id !== undefined && isNamed())) ledger.allowCopy(value)
    }
    ledger.allowReturns(before, after, written)
    if ([...tokens([old, value, before.trash])].some(isBit)) ledger.allowDifferences()
  }

  #travel(user, direction, before) {
    const [from, to] = direction === 'undo' ? [user.past, user.future] : [user.future, user.past]
    const wanted = from.pop()
    demand(user.undo[direction]() === (wanted !== undefined), PLAIN_DATA, () => 'the number of undo steps is wrong')
    if (wanted === undefined) return
    to.push(before)
    this.#ledger.allowDoubleUndo(user, without(tokens(user.sight().value), tokens(before)))
    user.expect(wanted, `the ${direction}`)
  }

  /** Undo steps end with their session, so only a new one continues with the loaded document. */
  #reload(user, { form, isNewSession }, before) {
    const loaded = FORMS[form](user.doc, idOf(this.#now))
    const after = user.sightOf(loaded)
    demand(isDeepStrictEqual(after, before), PLAIN_DATA, () => `loading gives ${show(after)} instead of ${show(before)}`)
    if (isNewSession) user.startSession(loaded)
    user.expect(before.value, 'starting again')
  }

  #merge(user, other) {
    const { version } = user.doc
    user.doc.apply(other.doc.deltaSince(version))
    user.isAlone &&= isDeepStrictEqual(user.doc.version, version)
    user.knowledge.receive(other.knowledge)
    this.#check(user, user.sight())
  }

  #check(user, sight) {
    if (!this.#script.mode.isDeclared) return
    for (const [path, part] of parts(sight.value)) {
      const type = typeAt(this.#script.schema, path)
      demand(type === undefined || allowPartialObject(this.#script.schema, path) || isWritten(type, part), 'nothing is invented', () => `nobody wrote ${show(part)} at /${path.join('/')} in ${show(sight)}`)
    }
    // A schema would read a null as an empty value.
    demand(!show(user.doc).includes('null'), 'nothing is invented', () => `nobody wrote a null in ${show(user.doc)}`)
    this.#ledger.check(user.knowledge, sight)
  }
}

/** An object under a key needs no creation, so a late edit or move of one without an id can start it again. Its other fields read as defaults. */
function allowPartialObject(schema, path) {
  const type = present(typeAt(schema, typeAt(schema, path).kind === 'plain' ? path.slice(0, -1) : path))
  return type.kind === 'object' && !type.hasId
}

/** A record that comes back from the trash as one of a similar type keeps the fields that this type lacks. */
function allowUnknownFields(schema, stored) {
  const isObject = type => type !== undefined && present(type).kind === 'object'
  const isUnknown = path => path.length > 0 && isObject(typeAt(schema, path.slice(0, -1))) && typeAt(schema, path) === undefined
  return parts(stored).filter(([path]) => isUnknown(path) && !['id', 'kind'].includes(path.at(-1))).map(([, part]) => part)
}

/** A schema reads whatever is missing as empty, but the app gives each plain value, id and tag some content. */
function isWritten(type, value) {
  if (type.kind === 'plain') return value !== ''
  return !(present(type).hasId && value.id === '') && !(isUnion(type) && value.kind === null)
}
