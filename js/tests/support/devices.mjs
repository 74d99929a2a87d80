// Devices in Node, each of which is a directory, and a backend that uses the daemon's HTTP API.
import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import files from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test as testWithoutDeadline } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { logOut, open, openWorkspace } from '@sync-daemon/crdt'
import { DEADLINE_MS, defer, until } from './index.mjs'

export const SYNCED = { state: 'synced', unsynced: 0 }
export const TITLES = { version: 1, row: doc => ({ title: doc.get('title') }) }

/** `whenSynced` and `attachment` wait for good, so these tests have a deadline. */
export function test(name, ...optionsAndBody) {
  const body = optionsAndBody.pop()
  return testWithoutDeadline(name, { timeout: 5 * DEADLINE_MS, ...optionsAndBody[0] }, body)
}

export const range = length => Array.from({ length }, (_, index) => index)
export const noteName = index => `notes/${String(index).padStart(3, '0')}`
export const namesOf = list => list.map(({ name }) => name)

export function newDirectory(t) {
  const directory = mkdtempSync(join(tmpdir(), 'crdt-device-'))
  defer(t, () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }))
  return directory
}

export function copyOf(t, directory) {
  const copy = newDirectory(t)
  cpSync(directory, copy, { recursive: true, filter: path => !path.endsWith('.tmp') })
  return copy
}

/** Returns a directory with what a new process would find. The old one is logged out, or it would go on sending in the background. */
export async function restarted(t, directory) {
  const copy = copyOf(t, directory)
  await logOut({ directory, confirm: () => true })
  return copy
}

/** Makes every new file in a directory fail as on a full disk, until the returned function is called. */
export function fillDisk(t, directory = '') {
  const { open } = files
  files.open = (path, flags, mode) => (flags === 'wx' && path.startsWith(directory) ? Promise.reject(Object.assign(new Error('no space left'), { code: 'ENOSPC' })) : open(path, flags, mode))
  syncBuiltinESMExports()
  const makeRoom = () => {
    files.open = open
    syncBuiltinESMExports()
  }
  defer(t, makeRoom)
  return makeRoom
}

export function filesIn(directory) {
  const paths = readdirSync(directory, { recursive: true }).sort().map(path => join(directory, path))
  return paths.filter(path => statSync(path, { throwIfNoEntry: false })?.isFile())
}

export const bytesIn = directory => filesIn(directory).reduce((sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0), 0)

export async function openDoc(t, options) {
  const doc = await open({ name: 'notes/a', ...options, directory: options.directory ?? newDirectory(t) })
  defer(t, () => doc.close())
  return doc
}

export async function openNotes(t, options) {
  const notes = await openWorkspace({ prefix: 'notes/', index: TITLES, ...options, directory: options.directory ?? newDirectory(t) })
  defer(t, () => notes.close())
  return notes
}

/** Opens a document of a workspace for as long as it takes to call a function. */
export async function visit(notes, name, use) {
  const doc = await notes.open(name)
  try {
    return await use(doc)
  } finally {
    await doc.close()
  }
}

export const setTitle = (notes, name, title) => visit(notes, name, doc => doc.put('title', title))
export const titlesOf = notes => notes.query().get().rows.map(({ title }) => title)

/** Waits until `read` returns the value, and shows the difference if it never does. */
export async function eventually(read, expected) {
  let actual
  await until(`${read} is as expected`, async () => isDeepStrictEqual((actual = await read()), expected), 20).catch(error => {
    assert.deepEqual(actual, expected)
    throw error
  })
}

/** An app's backend. It talks to the daemon directly, whatever has happened to the network of a device. */
export class Backend {
  #daemon
  #headers

  constructor(daemon, token) {
    this.#daemon = daemon
    this.#headers = token ? { authorization: `Bearer ${token}` } : {}
  }

  request(path, { headers, ...options } = {}) {
    return fetch(`http://127.0.0.1:${this.#daemon.port}/v1/${path}`, { ...options, headers: { ...this.#headers, ...headers } })
  }

  /** The content of a document, or the status of the answer. */
  async read(name) {
    const response = await this.request(`doc/${name}`)
    const body = await response.text()
    return response.ok ? JSON.parse(body) : response.status
  }

  put(name, content) {
    return this.#expectSuccess(`doc/${name}`, { method: 'PUT', body: JSON.stringify(content), headers: { 'content-type': 'application/json' } })
  }

  merge(name, bytes) {
    return this.#expectSuccess(`doc/${name}`, { method: 'POST', body: bytes, headers: { 'content-type': 'application/octet-stream' } })
  }

  delete(name) {
    return this.#expectSuccess(`doc/${name}`, { method: 'DELETE' })
  }

  /** Writes the notes with the numbers below `count`. */
  async fill(count, contentOf = index => ({ title: `Note ${index}` })) {
    const indexes = range(count).values()
    await Promise.all(range(16).map(async () => {
      for (const index of indexes) await this.put(noteName(index), contentOf(index))
    }))
  }

  async names(prefix = 'notes/') {
    return namesOf(JSON.parse(await this.#expectSuccess(`docs?prefix=${prefix}&limit=1000`)).docs)
  }

  async authors(name) {
    return JSON.parse(await this.#expectSuccess(`authors/${name}`)).authors.map(({ subject }) => subject)
  }

  async roles(name) {
    return JSON.parse(await this.#expectSuccess(`authors/${name}`)).authors.map(({ role }) => role)
  }

  /** The status with which the daemon answers a request for an attachment. */
  async fileStatus(name, { hash }) {
    return (await this.request(`attachment/${hash}/${encodeURIComponent(name)}`, { method: 'HEAD' })).status
  }

  async #expectSuccess(path, options) {
    const response = await this.request(path, options)
    const body = await response.text()
    assert.ok(response.ok, `${path}: ${response.status} ${body}`)
    return body
  }
}
