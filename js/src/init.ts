// Loads the WebAssembly module. Importing the package does not, so that a server can render a page that imports it.

import { joinStreams, unpackModule } from './embedded.js'
import instantiate, { initSync } from './generated/bindings.js'
import gzipInBase64 from './generated/module.js'

let isReady = false
let loading: Promise<void> | undefined
let decompressNow: ((base64: string) => Uint8Array) | undefined

/** Loads the WebAssembly module, once. `open` does so by itself, and so does `new Doc()` in Node. */
export function init(): Promise<void> {
  loading ??= load().catch((error: unknown) => {
    loading = undefined
    throw error
  })
  return loading
}

async function load(): Promise<void> {
  if (isReady || decompressNow !== undefined) {
    requireModule()
    return
  }
  await instantiate({ module_or_path: await unpackModule(gzipInBase64) })
  isReady = true
}

/** Lets the module load on first use, on a platform where synchronous compilation does no harm. */
export function allowSynchronousLoading(decompress: (base64: string) => Uint8Array): void {
  decompressNow = decompress
}

export function isModuleLoaded(): boolean {
  return isReady
}

export function requireModule(): void {
  if (isReady) return
  if (decompressNow === undefined)
    throw new Error('the WebAssembly module is not loaded yet; call `await init()` first')
  initSync({ module: joinStreams(decompressNow(gzipInBase64)) })
  isReady = true
}
