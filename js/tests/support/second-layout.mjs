// The frozen samples of the second layout, which has one store for all documents, and the devices that write and open them.
import { join } from 'node:path'
import { readTree, writeTree } from '../../../sync-daemon/tests/clients/support/samples.mjs'
import { launch, newProfile, servePage } from './browser.mjs'
import { newDirectory, range } from './devices.mjs'
import { defer } from './index.mjs'

export const sampleOf = platform => new URL(`../fixtures/second-layout/${platform}/`, import.meta.url)

/** This many numbers make a document large enough to be stored in blocks. */
export const NUMBERS = Object.fromEntries(range(2000).map(n => [`key ${n}`, n]))

/** Runs in a page. Returns the databases and the `localStorage` of its origin, with bytes in Base64. */
async function dumpOrigin() {
  const resultOf = request => new Promise(resolve => (request.onsuccess = () => resolve(request.result)))
  const encode = value => (value instanceof Uint8Array ? { bytes: btoa(String.fromCharCode(...value)) } : { value })
  const databases = []
  for (const { name, version } of await indexedDB.databases()) {
    const database = await resultOf(indexedDB.open(name))
    const stores = {}
    for (const storeName of database.objectStoreNames) {
      const store = database.transaction(storeName).objectStore(storeName)
      const [keys, values] = await Promise.all([resultOf(store.getAllKeys()), resultOf(store.getAll())])
      stores[storeName] = keys.map((key, at) => ({ key, ...encode(values[at]) }))
    }
    database.close()
    databases.push({ name, version, stores })
  }
  return { databases, items: { ...localStorage } }
}

/** Runs in a page, and undoes `dumpOrigin`. */
async function restoreOrigin({ databases, items }) {
  const decode = ({ bytes, value }) => (bytes === undefined ? value : Uint8Array.from(atob(bytes), letter => letter.charCodeAt(0)))
  for (const { name, version, stores } of databases) {
    const request = indexedDB.open(name, version)
    request.onupgradeneeded = () => {
      for (const [storeName, entries] of Object.entries(stores)) {
        const store = request.result.createObjectStore(storeName)
        for (const entry of entries) store.put(decode(entry), entry.key)
      }
    }
    await new Promise(resolve => (request.onsuccess = resolve))
    request.result.close()
  }
  for (const [name, item] of Object.entries(items)) localStorage.setItem(name, item)
}

/**
 * Each starts a device with the module at a URL, which exports an `app`. `call` runs a method of that, `dump` returns what the
 * device has stored as JSON, and `restore` stores that again. `options` are for the package, and `args` for its daemon.
 */
export const platforms = {
  async node(t, module) {
    const { app } = await import(module)
    const directory = join(newDirectory(t), 'crdt-data')
    return {
      options: { directory },
      args: [],
      call: (method, ...args) => app[method](...args),
      dump: () => Object.fromEntries(readTree(directory).map(([path, bytes]) => [path, bytes.toString('base64')])),
      restore: files => writeTree(directory, Object.entries(files).map(([path, text]) => [path, Buffer.from(text, 'base64')])),
    }
  },

  async browser(t, module) {
    const site = await servePage(module)
    defer(t, () => site.close())
    const browser = await launch()
    defer(t, () => browser.close())
    const profile = await newProfile(t, browser)
    const tab = await profile.newPage()
    await tab.goto(site.origin)
    return {
      options: {},
      args: ['--origin', site.origin],
      call: (method, ...args) => tab.evaluate(([method, args]) => globalThis.app[method](...args), [method, args]),
      dump: () => tab.evaluate(dumpOrigin),
      restore: stored => tab.evaluate(restoreOrigin, stored),
    }
  },
}
