// The format in which a whole value crosses into or out of WebAssembly in one call. `pack.rs` and `unpack.rs` in `js/wasm/src` are
// the other side.
//
// A value is a tag and its content. Numbers have eight bytes and lengths four, least significant first. A string is a length and
// UTF-8. On the way out, the length counts UTF-16 code units instead, and all strings arrive joined, so that they are decoded at once.
// Tags then have four bytes too, and an array of bytes is followed by one to four zeros, so that all parts are 32-bit words.

import type { Value } from './types.js'

/** The first byte of each value. It is the same as `tag` in `pack.rs`. */
export const Tag = {
  Undefined: 0,
  Null: 1,
  False: 2,
  True: 3,
  Number: 4,
  Bigint: 5,
  String: 6,
  /** A length, and the bytes. */
  Bytes: 7,
  /** A count, and the elements. */
  Array: 8,
  /** A count, and a string and a value for each entry. */
  Object: 9,
  // The next four name the containers of a schema, and only go in.
  /** A string. */
  Text: 10,
  /** The `Leaf` as a byte, a count, and the scalars that are written to it. */
  Leaf: 11,
  /** A byte each for whether it is a record and whether it is empty, and then the content of an `Object`. */
  Map: 12,
  /** A count, and a length for the depth and a `Map` for the data of each node. */
  Tree: 13,
  /** It only comes out: a count, and the parts that a schema expects. Each field follows its number, and each entry its key. */
  LaidOut: 14,
  /** It only comes out: an integer in four bytes, for which an engine allocates nothing. */
  SmallInteger: 15,
} as const

/** Up to this length, a loop copies ASCII faster than a call of the encoder. */
const SHORT_STRING = 48
const REMEMBERED_KEYS = 64
const BUFFER_BYTES = 1 << 15

const encoder = new TextEncoder()

export class Packer {
  static #idle: Packer | undefined
  #bytes = new Uint8Array(BUFFER_BYTES)
  #view = new DataView(this.#bytes.buffer)
  #end = 0

  /** The bytes of the value that `write` packs. Values share a buffer until that is half full, because allocating one is slow. */
  static build(write: (out: Packer) => void): Uint8Array {
    const out = Packer.#idle ?? new Packer()
    // A getter of the app may run meanwhile, and pack another value.
    Packer.#idle = undefined
    const start = out.#end
    write(out)
    if (out.#end <= BUFFER_BYTES / 2) Packer.#idle = out
    return out.#bytes.subarray(start, out.#end)
  }

  /** Where the next byte goes. */
  get position(): number {
    return this.#end
  }

  setByte(position: number, byte: number): void {
    this.#bytes[position] = byte
  }

  byte(byte: number): this {
    const at = this.#take(1)
    this.#bytes[at] = byte
    return this
  }

  length(length: number): this {
    const at = this.#take(4)
    this.#view.setUint32(at, length, true)
    return this
  }

  string(string: string): this {
    const start = this.#take(4 + string.length * 3) + 4
    let length = 0
    if (string.length <= SHORT_STRING) {
      for (let code; length < string.length && (code = string.charCodeAt(length)) < 0x80;)
        this.#bytes[start + length++] = code
    }
    if (length < string.length) length = encoder.encodeInto(string, this.#bytes.subarray(start)).written
    this.#view.setUint32(start - 4, length, true)
    this.#end = start + length
    return this
  }

  value(value: Value): void {
    if (typeof value === 'string') this.byte(Tag.String).string(value)
    else if (typeof value === 'boolean') this.byte(value ? Tag.True : Tag.False)
    else if (value === null) this.byte(Tag.Null)
    else if (typeof value === 'number') {
      const at = this.byte(Tag.Number).#take(8)
      this.#view.setFloat64(at, value, true)
    } else if (typeof value === 'bigint') {
      const at = this.byte(Tag.Bigint).#take(8)
      this.#view.setBigInt64(at, value, true)
    } else if (ArrayBuffer.isView(value)) {
      const at = this.byte(Tag.Bytes).length(value.length).#take(value.length)
      this.#bytes.set(value, at)
    } else if (Array.isArray(value)) {
      this.byte(Tag.Array).length(value.length)
      for (const element of value) this.value(element)
    } else {
      const keys = Object.keys(value)
      this.byte(Tag.Object).length(keys.length)
      for (const key of keys) this.string(key).value(value[key] as Value)
    }
  }

  /** Returns the position of so many new bytes. It may replace the buffer. */
  #take(count: number): number {
    const at = this.#end
    this.#end += count
    if (this.#end > this.#bytes.length) {
      const larger = new Uint8Array(Math.max(this.#end, this.#bytes.length * 2))
      larger.set(this.#bytes)
      this.#bytes = larger
      this.#view = new DataView(larger.buffer)
    }
    return at
  }
}

/** Packs what `checkValue` has returned. */
export function pack(value: Value): Uint8Array {
  return Packer.build((out) => {
    out.value(value)
  })
}

const INHERITED = new Set(Object.getOwnPropertyNames(Object.prototype))

/** Adds a property to a plain object. An assignment would take `__proto__` for the prototype, and fail if that is frozen. */
export function setEntry(object: Record<string, unknown>, key: string, value: unknown): void {
  if (INHERITED.has(key))
    Object.defineProperty(object, key, { value, enumerable: true, writable: true, configurable: true })
  else object[key] = value
}

/** From this many entries on, engines keep an object as a hash table. */
export const LARGE_MAP = 100

/** Builds a plain object with about so many entries, which `fill` adds by calling `set`. */
export function buildMap(
  size: number,
  fill: (map: Record<string, unknown>, set: typeof setEntry) => void,
): Record<string, unknown> {
  if (size < LARGE_MAP) {
    const map = {}
    fill(map, setEntry)
    return map
  }
  // An object without a prototype is a hash table from the start, and has no key that needs care.
  const map = Object.create(null) as Record<string, unknown>
  fill(map, assign)
  Object.setPrototypeOf(map, Object.prototype)
  return map
}

function assign(object: Record<string, unknown>, key: string, value: unknown): void {
  object[key] = value
}

/** Reads the values of one schema. */
export interface TypedReader<Content> {
  read(stored: unknown): Content
  /** Reads what follows the tag `LaidOut`. Objects, records and lists have it. */
  unpack?(from: Unpacker): Content
}

export class Unpacker {
  readonly #view: DataView
  readonly #strings: string
  #at: number
  #inStrings = 0
  /** For each depth, the first keys of the previous object. A string that has been a key before is faster to use as one. */
  readonly #keys: string[][] = []

  constructor(words: Uint32Array, strings: string) {
    this.#view = new DataView(words.buffer)
    this.#at = words.byteOffset
    this.#strings = strings
  }

  value(depth = 0): unknown {
    return this.#after(this.length(), depth)
  }

  #after(tag: number, depth: number): unknown {
    switch (tag) {
      case Tag.Null:
        return null
      case Tag.False:
      case Tag.True:
        return tag === Tag.True
      case Tag.Number:
        return this.#view.getFloat64(this.#take(8), true)
      case Tag.SmallInteger:
        return this.#view.getInt32(this.#take(4), true)
      case Tag.Bigint:
        return this.#view.getBigInt64(this.#take(8), true)
      case Tag.String:
        return this.string()
      case Tag.Bytes: {
        const length = this.length()
        return new Uint8Array(this.#view.buffer, this.#take(length + 4 - (length % 4)), length).slice()
      }
      case Tag.Array: {
        // The first `push` would make room for 17 elements, and most arrays are shorter.
        const elements = new Array<unknown>(this.length())
        for (let index = 0; index < elements.length; index++) elements[index] = this.value(depth)
        return elements
      }
      case Tag.Object:
        return this.#object(depth)
      default:
        return undefined
    }
  }

  /** Whether the next value is an object, record or list that fits its schema. */
  get isLaidOut(): boolean {
    return this.#view.getUint8(this.#at) === Tag.LaidOut
  }

  typed<Content>(reader: TypedReader<Content>): Content {
    const tag = this.length()
    if (tag === Tag.LaidOut && reader.unpack !== undefined) return reader.unpack(this)
    return reader.read(this.#after(tag, 0))
  }

  #object(depth: number): object {
    const object = {}
    const keys = (this.#keys[depth] ??= [])
    for (let index = 0, count = this.length(); index < count; index++) {
      let key = this.string()
      const previous = keys[index]
      if (previous === key) key = previous
      else if (index < REMEMBERED_KEYS) keys[index] = key
      setEntry(object, key, this.value(depth + 1))
    }
    return object
  }

  #take(count: number): number {
    return (this.#at += count) - count
  }

  length(): number {
    return this.#view.getUint32(this.#take(4), true)
  }

  string(): string {
    return this.#strings.slice(this.#inStrings, (this.#inStrings += this.length()))
  }
}

/** WebAssembly calls this with a view of its memory. */
export function unpack(words: Uint32Array, strings: string): unknown {
  return new Unpacker(words, strings).value()
}

/** Like `unpack`, for a value that was packed with the layout of a schema. */
export function unpackWith(words: Uint32Array, strings: string, reader: TypedReader<unknown>): unknown {
  return new Unpacker(words, strings).typed(reader)
}
