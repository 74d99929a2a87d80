import { createHash, randomUUID } from 'node:crypto'
import { open, readdir, readFile, rename, rm, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'

import { forEach } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { createDirectory, FILE_MODE, readFiles, syncDirectory, unlessMissing, WIDTH } from './disk.js'
import { oldDirectories, oldDirectoryName } from './old-directories.js'
import { makePrivate } from './privacy.js'
import { Blocked, type Change, type Key, type OldCopy, type Store, type Write } from './store.js'

const BYTES = '.record'
const TEXT = '.json'
const UNFINISHED = '.tmp'
/** A directory whose name is a hash has the part of the key in this file. */
const FULL_NAME = '.name'
const MAX_NAME_LENGTH = 150
/** An unfinished file of this age belongs to a process that has died. */
const ABANDONED_AFTER_MS = 60 * 60 * 1000

/** The name of a file for a part of a key. It is valid, and differs from the others, on every file system. */
function escape(part: string): string {
  const hex = (text: string) => Buffer.from(text).toString('hex').replace(/../g, '_$&')
  const name = part.replace(/[^a-z0-9-]+/g, hex).replace(/^(con|prn|aux|nul|com\d|lpt\d)$/, hex)
  return name.length <= MAX_NAME_LENGTH ? name : `__${createHash('sha256').update(part).digest('hex')}`
}

const isHash = (name: string) => name.startsWith('__')
const unescape = (name: string) =>
  name.replace(/(_[0-9a-f]{2})+/g, (run) => Buffer.from(run.replaceAll('_', ''), 'hex').toString())

/** A file for each value, in a directory for each part of its key. A file gets its name only once it is complete. */
export class FileStore implements Store {
  readonly location: string
  readonly #root: string
  /** Writes take turns in a few lanes, so that a first sync does not open thousands of files. */
  readonly #lanes: Promise<unknown>[] = Array.from({ length: WIDTH }, () => Promise.resolve())
  #tightening: Promise<void> | undefined
  #writes = 0

  constructor(directory = 'crdt-data') {
    this.location = resolve(directory)
    this.#root = join(this.location, 'store')
  }

  async keys(parent: Key): Promise<Key[]> {
    const keys: Key[] = []
    await this.#walk(parent, BYTES, (_, directory, stem) => void keys.push([...directory, unescape(stem)]))
    return keys
  }

  async texts(parent: Key): Promise<string[]> {
    // Every use of a store starts with reading its accounts.
    await (this.#tightening ??= makePrivate(this.location))
    const [paths, texts]: [string[], string[]] = [[], []]
    await this.#walk(parent, TEXT, (path) => void paths.push(path))
    await forEach(paths, WIDTH, async (path) =>
      texts.push((await unlessMissing(readFile(path, 'utf8'))) ?? ''),
    )
    return texts
  }

  read(parent: Key, isKnown: (part: string) => boolean): Promise<Map<string, Uint8Array | undefined>> {
    return readFiles(this.#path(parent), BYTES, isKnown)
  }

  bytes(key: Key): Promise<Uint8Array | undefined> {
    return unlessMissing(readFile(this.#path(key) + BYTES))
  }

  write(write: Write): Promise<boolean[]> {
    const lane = this.#writes++ % WIDTH
    const result = Promise.resolve(this.#lanes[lane]).then(() => this.#write(write))
    this.#lanes[lane] = result.catch(() => undefined)
    return result
  }

  onCleared(): Unsubscribe {
    return () => undefined // only a write notices that
  }

  oldCopies(): Promise<Map<string, OldCopy>> {
    return oldDirectories(this.location)
  }

  oldCopyId(name: string): string {
    return oldDirectoryName(name)
  }

  #path(key: Key): string {
    return join(this.#root, ...key.map(escape))
  }

  async #walk(
    parent: Key,
    extension: string,
    visit: (path: string, directory: Key, stem: string) => void,
  ): Promise<void> {
    const path = this.#path(parent)
    const entries = (await unlessMissing(readdir(path, { withFileTypes: true }))) ?? []
    for (const { name } of entries)
      if (name.endsWith(extension)) visit(join(path, name), parent, name.slice(0, -extension.length))
    await forEach(
      entries.filter((entry) => entry.isDirectory()),
      WIDTH,
      async ({ name }) => {
        const part = isHash(name)
          ? await unlessMissing(readFile(join(path, name, FULL_NAME), 'utf8'))
          : unescape(name)
        if (part !== undefined) await this.#walk([...parent, part], extension, visit)
      },
    )
  }

  async #has(key: Key): Promise<boolean> {
    for (const extension of [BYTES, TEXT])
      if (await unlessMissing(stat(this.#path(key) + extension))) return true
    return false
  }

  async #write({ changes, probes = [], unless }: Write): Promise<boolean[]> {
    const isBlocked = async () => unless !== undefined && (await this.#has(unless))
    if (await isBlocked()) throw new Blocked()
    const found = await Promise.all(probes.map((key) => this.#has(key)))
    for (const change of changes) await this.#change(change)
    if (await isBlocked()) {
      // Another process has set the key meanwhile, and may already have removed the rest.
      for (const { key } of changes) await this.#change({ key })
      throw new Blocked()
    }
    const removed = changes.find(({ value, isTree }) => value === undefined && !isTree)
    if (removed !== undefined) await removeAbandoned(dirname(this.#path(removed.key)))
    return found
  }

  async #change({ key, value, isCache = false, isTree }: Change): Promise<void> {
    const path = this.#path(key)
    if (value === undefined) {
      if (isTree) await rm(path, { recursive: true, force: true, maxRetries: 5 })
      else await Promise.all([rm(path + BYTES, { force: true }), rm(path + TEXT, { force: true })])
      return
    }
    await createDirectory(dirname(path))
    for (const [index, part] of key.slice(0, -1).entries()) {
      const fullName = isHash(escape(part)) && join(this.#path(key.slice(0, index + 1)), FULL_NAME)
      if (fullName && !(await unlessMissing(stat(fullName)))) await replaceFile(fullName, part, true)
    }
    await replaceFile(path + (typeof value === 'string' ? TEXT : BYTES), value, !isCache)
  }
}

async function replaceFile(path: string, content: Uint8Array | string, isDurable: boolean): Promise<void> {
  const unfinished = join(dirname(path), randomUUID() + UNFINISHED)
  try {
    const file = await open(unfinished, 'wx', FILE_MODE)
    try {
      await file.writeFile(content)
      if (isDurable) await file.sync()
    } finally {
      await file.close()
    }
    await rename(unfinished, path)
  } catch (error) {
    await rm(unfinished, { force: true })
    throw error
  }
  if (isDurable) await syncDirectory(dirname(path))
}

async function removeAbandoned(directory: string): Promise<void> {
  for (const file of (await unlessMissing(readdir(directory))) ?? []) {
    const details = file.endsWith(UNFINISHED) ? await unlessMissing(stat(join(directory, file))) : undefined
    if (details !== undefined && Date.now() - details.mtimeMs > ABANDONED_AFTER_MS)
      await rm(join(directory, file), { force: true })
  }
}
