// Loads the WebAssembly module. Importing the package does not, so that a server can render a page that imports it.

import { wrongType } from './check.js'
import { joinStreams, unpackModule } from './embedded.js'
import instantiate, { initSync } from './generated/bindings.js'

/** The file `@sync-daemon/crdt/crdt.wasm`: its URL, its bytes, or the compiled module. */
export type ModuleSource = string | URL | ArrayBuffer | Uint8Array | WebAssembly.Module

const NO_MODULE = 'the slim entry points have no WebAssembly module; call `initFrom(url)` first'

let isReady = false
let loading: Promise<void> | undefined
let embedded: string | undefined
/** It is kept so that `open` can try again after a failed download. */
let external: ModuleSource | undefined
let decompressNow: ((base64: string) => Uint8Array) | undefined

/** Loads the WebAssembly module, once. `open` does so by itself, and so does `new Doc()` in Node. */
export function init(): Promise<void> {
  loading ??= load().catch((error: unknown) => {
    loading = undefined
    throw error
  })
  return loading
}

/**
 * Like `init`, but loads the module from a file that the app serves. `open` waits for it. Node ignores the source and uses
 * the embedded module, so that code for the browser also runs when a server renders it.
 */
export async function initFrom(source: ModuleSource): Promise<void> {
  if (!isSource(source)) throw wrongType('source', 'a URL, bytes or a WebAssembly.Module', source)
  external = source
  await init()
}

function isSource(source: unknown): boolean {
  const classes = [URL, ArrayBuffer, Uint8Array, WebAssembly.Module]
  return typeof source === 'string' || classes.some((type) => source instanceof type)
}

async function load(): Promise<void> {
  if (isReady || decompressNow !== undefined) {
    requireModule()
    return
  }
  if (external !== undefined) await loadExternal(external)
  else if (embedded !== undefined) await instantiate({ module_or_path: await unpackModule(embedded) })
  else throw new Error(NO_MODULE)
  isReady = true
}

async function loadExternal(source: ModuleSource): Promise<void> {
  try {
    await instantiate({ module_or_path: source })
  } catch (cause) {
    // Many servers answer a wrong path with a page, and the browser then complains only about a magic word.
    const name = typeof source === 'string' || source instanceof URL ? String(source) : 'the given source'
    throw new Error(`cannot load this version's crdt.wasm from ${name}: ${String(cause)}`, { cause })
  }
}

export function setEmbeddedModule(gzipInBase64: string): void {
  embedded = gzipInBase64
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
  if (embedded === undefined && external === undefined) throw new Error(NO_MODULE)
  if (decompressNow === undefined || embedded === undefined)
    throw new Error('the WebAssembly module is not loaded yet; call `await init()` first')
  initSync({ module: joinStreams(decompressNow(embedded)) })
  isReady = true
}
