// Draws a schema, and values that fit it. A type has a `kind`, and a `part` or `fields`. Nothing here knows a document.

/** The variants of every union. Each has one field of its own, which has the variant's name. */
export const VARIANTS = ['x', 'y', 'z']

/** The fields that a schema can do without. */
export const EXTRA_FIELDS = ['notes', 'votes', 'tags', 'a', 'b', 'c', 'd', 'e', 'f']

/** The names of all fields. The keys of a keyed collection are none of these. */
export const FIELDS = ['id', 'kind', 'title', ...VARIANTS, ...EXTRA_FIELDS]

/** These few serve as ids and as keys, so that both repeat and return. */
const NAMES = ['p', 'q', 'r', 's']

/** The first character that stands for a written value. */
export const FIRST_CHARACTER = 0x4e00

/** The most additions that one counter can tell apart, because each has a bit of its own. */
const MAX_ADDITIONS = 48

const [PLAIN, TEXT, COUNTER] = ['plain', 'text', 'counter'].map(kind => ({ kind }))

/** Each object type may use the earlier ones several times, which gives records other places to move to. */
export function drawSchema(random) {
  const objects = []
  for (let count = 1 + random.below(3); count > 0; count--) {
    const fields = { title: PLAIN }
    const tags = { kind: 'set', doRemovalsWin: random.below(3) === 0 }
    for (const [name, leaf] of Object.entries({ notes: TEXT, votes: COUNTER, tags })) {
      if (random.below(2) === 0) fields[name] = leaf
    }
    for (const name of ['a', 'b'].slice(0, random.below(3))) fields[name] = drawField(random, objects)
    if (random.below(4) === 0) Object.assign(fields, { x: TEXT, y: PLAIN, z: drawField(random, objects) })
    objects.push({ kind: 'object', hasId: random.below(4) > 0, number: objects.length, fields })
  }
  const names = ['c', 'd', 'e', 'f'].slice(0, 2 + random.below(3))
  return { kind: 'object', hasId: false, fields: Object.fromEntries(names.map(name => [name, drawField(random, objects)])) }
}

function drawField(random, objects) {
  if (objects.length === 0 || random.below(8) === 0) return { kind: random.pick(['list', 'keyed']), part: random.pick([PLAIN, TEXT]) }
  // The latest type is the likeliest, so that most schemas are nested.
  const part = random.pick([objects.at(-1), random.pick(objects)])
  const [list, keyed] = [{ kind: 'list', part }, { kind: 'keyed', part }]
  return random.pick([...Array(5).fill(list), keyed, keyed, { kind: 'keyed', part: list }, { kind: 'optional', part }, part])
}

/** The type of a value that is there. */
export const present = type => (type.kind === 'optional' ? type.part : type)

export const isUnion = type => present(type).fields?.x !== undefined

export const isCollection = type => type.kind === 'list' || type.kind === 'keyed'

/** The type of the part at a path. Ids, tags and the members of sets have none. */
export function typeAt(root, path) {
  return path.reduce((type, key) => type && (isCollection(type) ? type.part : present(type).fields?.[key]), root)
}

/** Makes values that nobody has written yet: each string is a new character, and each number a new bit. */
export class Fresh {
  /** Records with one id and mostly the same fields count as one type, and these types are all that alike. */
  keepsTypesApart = false
  #characters = 0
  #bits = 0
  #ids = 0

  constructor(random) {
    this.random = random
  }

  character() {
    return String.fromCodePoint(FIRST_CHARACTER + this.#characters++)
  }

  bit() {
    return this.#bits < MAX_ADDITIONS ? 2 ** this.#bits++ : 0
  }

  /** An id or a key, which has often been used before. */
  name() {
    return this.random.below(3) > 0 ? this.random.pick(NAMES) : `n${this.#ids++}`
  }

  /** An absent object is undefined. */
  value(type) {
    const { random } = this
    const some = (limit, make) => Array.from({ length: random.below(limit) }, make)
    switch (type.kind) {
      case 'plain': return this.character()
      case 'text': return random.below(3) === 0 ? '' : this.character()
      case 'counter': return random.below(4) === 0 ? this.bit() : 0
      case 'set': return some(2, () => this.character())
      case 'optional': return random.below(2) === 0 ? undefined : this.value(type.part)
      case 'keyed': return Object.fromEntries(some(3, () => this.entry(type.part)))
      // Ids repeat only under different parents.
      case 'list': return some(3, () => this.value(type.part)).filter((it, index, [first]) => index === 0 || it.id === undefined || it.id !== first.id)
      default: return this.#object(type)
    }
  }

  #object(type) {
    const object = type.hasId ? { id: this.keepsTypesApart ? `${type.number}${this.name()}` : this.name() } : {}
    if (isUnion(type)) object.kind = this.random.pick(VARIANTS)
    for (const [name, field] of Object.entries(type.fields)) {
      const value = VARIANTS.includes(name) && name !== object.kind ? undefined : this.value(field)
      if (value !== undefined) object[name] = value
    }
    return object
  }

  /** A key and its value. Most records are stored under their id. */
  entry(type) {
    const value = this.value(type)
    return [value.id !== undefined && this.random.below(5) > 0 ? value.id : this.name(), value]
  }
}
