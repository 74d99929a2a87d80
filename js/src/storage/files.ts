import { createHash } from 'node:crypto'
import { mkdir, open, readdir, readFile, rename, rm, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'

import type { Store, Write } from './store.js'

const RECORD = '.record'
const UNFINISHED = '.tmp'
const DAMAGED = '.damaged'
/** An unfinished file of this age belongs to a process that has died. */
const ABANDONED_AFTER_MS = 60 * 60 * 1000
const MAX_LISTINGS = 100

/** A directory for each document, and a file for each record. A file gets its name only once it is complete and on disk. */
export class FileStore implements Store {
  readonly location: string

  constructor(name: string, directory = 'crdt-data') {
    // The hash tells names apart on every file system. The rest is only a hint for people.
    const hint = name.toLowerCase().replace(/[^a-z0-9]+/g, '_').slice(0, 40)
    this.location = resolve(directory, `${hint}-${createHash('sha256').update(name).digest('hex').slice(0, 32)}`)
  }

  async read(isKnown: (key: string) => boolean): Promise<Map<string, Uint8Array | undefined>> {
    await this.#createDirectory()
    const found = new Map<string, Uint8Array | undefined>()
    // Another process may compact meanwhile. Its snapshot exists before the records vanish, so the next listing has it.
    for (let round = 0, isComplete = false; !isComplete; round++) {
      if (round === MAX_LISTINGS) throw new Error(`a record in ${this.location} is listed but cannot be found`)
      isComplete = true
      const files = await readdir(this.location)
      const keys = new Set(files.filter((file) => file.endsWith(RECORD)).map((file) => file.slice(0, -RECORD.length)))
      for (const key of found.keys()) if (!keys.has(key)) found.delete(key)
      for (const key of keys) {
        if (found.has(key)) continue
        const bytes = isKnown(key) ? undefined : await unlessMissing(readFile(this.#path(key)))
        if (bytes !== undefined || isKnown(key)) found.set(key, bytes)
        else isComplete = false
      }
    }
    return new Map([...found].sort(([a], [b]) => (a < b ? -1 : 1)))
  }

  async write({ key, bytes, replaces, witness }: Write): Promise<boolean> {
    await this.#createDirectory()
    const unfinished = this.#path(key, UNFINISHED)
    try {
      const file = await open(unfinished, 'wx')
      try {
        await file.writeFile(bytes)
        await file.sync()
      } finally {
        await file.close()
      }
      await rename(unfinished, this.#path(key))
    } catch (error) {
      await rm(unfinished, { force: true })
      throw error
    }
    await syncDirectory(this.location)
    const isIntact = witness === undefined || (await unlessMissing(stat(this.#path(witness)))) !== undefined
    for (const old of replaces) await rm(this.#path(old), { force: true })
    if (replaces.length > 0) await this.#removeAbandoned()
    return isIntact
  }

  async setAside(key: string): Promise<void> {
    await unlessMissing(rename(this.#path(key), this.#path(key, DAMAGED)))
  }

  close(): void {
    // No file stays open.
  }

  #path(key: string, extension = RECORD): string {
    return join(this.location, key + extension)
  }

  async #createDirectory(): Promise<void> {
    const outermost = await mkdir(this.location, { recursive: true })
    if (outermost === undefined) return
    for (let created = this.location; created.length >= outermost.length; created = dirname(created)) {
      await syncDirectory(dirname(created))
    }
  }

  async #removeAbandoned(): Promise<void> {
    for (const file of await readdir(this.location)) {
      const path = join(this.location, file)
      const details = file.endsWith(UNFINISHED) ? await unlessMissing(stat(path)) : undefined
      if (details !== undefined && Date.now() - details.mtimeMs > ABANDONED_AFTER_MS) await rm(path, { force: true })
    }
  }
}

async function unlessMissing<Result>(operation: Promise<Result>): Promise<Result | undefined> {
  try {
    return await operation
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

async function syncDirectory(path: string): Promise<void> {
  if (process.platform === 'win32') return // which cannot open a directory
  const directory = await open(path, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}
