// Loads the WebAssembly module. Importing the package does not, so that a server can render a page that imports it.

import { isBuiltIn, isBytes, wrongType } from './check.js'
import { joinStreams, unpackModule } from './embedded.js'
import instantiate, { initSync } from './generated/bindings.js'

/** The file `@sync-daemon/crdt/crdt.wasm`: its URL, its bytes, or the compiled module. */
export type ModuleSource = string | URL | ArrayBuffer | Uint8Array | WebAssembly.Module

const NO_MODULE = 'the slim entry points have no WebAssembly module; call `initFrom(url)` first'

let isReady = false
let loading: Promise<void> | undefined
let announceLoaded: () => void
const loaded = new Promise<void>((resolve) => {
  announceLoaded = resolve
})
let instantiating: Promise<unknown> | undefined
let embedded: string | undefined
/** It is kept so that `open` can try again after a failed download. */
let external: ModuleSource | undefined
let decompressNow: ((base64: string) => Uint8Array) | undefined

/** Loads the WebAssembly module, once. `open` does so by itself, and so does `new Doc()` in Node. */
export function init(): Promise<void> {
  // If this attempt hangs, a later one with another source may succeed.
  return isReady ? Promise.resolve() : Promise.race([currentAttempt(), loaded])
}

function currentAttempt(): Promise<void> {
  if (loading !== undefined) return loading
  const attempt = load().catch((error: unknown) => {
    if (loading === attempt) loading = undefined
    throw error
  })
  loading = attempt
  return attempt
}

/**
 * Like `init`, but loads the module from a file that the app serves. `open` waits for it. Node ignores the source and uses
 * the embedded module, so that code for the browser also runs when a server renders it.
 */
export async function initFrom(source: ModuleSource): Promise<void> {
  if (!isSource(source)) throw wrongType('source', 'a URL, bytes or a WebAssembly.Module', source)
  // An attempt with another source, or with none, may hang or be about to fail.
  const given = isBuiltIn(source, 'URL') ? (source as URL).href : source
  if (given !== external) loading = undefined
  external = given
  await currentAttempt()
}

function isSource(source: unknown): boolean {
  const classes = ['URL', 'ArrayBuffer', 'WebAssembly.Module']
  return typeof source === 'string' || isBytes(source) || classes.some((name) => isBuiltIn(source, name))
}

async function load(): Promise<void> {
  if (isReady || decompressNow !== undefined) {
    requireModule()
    return
  }
  if (external !== undefined) await loadExternal(external)
  else if (embedded !== undefined) await instantiateOnce(await unpackModule(embedded))
  else throw new Error(NO_MODULE)
  isReady = true
  announceLoaded()
}

async function loadExternal(source: ModuleSource): Promise<void> {
  try {
    const module = await compile(source)
    // The bindings would keep a foreign module, and ignore the right one afterwards.
    const isOurs = WebAssembly.Module.exports(module).some(({ name }) => name === 'rawdoc_new')
    if (!isOurs) throw new Error('it is another WebAssembly module')
    await instantiateOnce(module)
  } catch (cause) {
    // Many servers answer a wrong path with a page, and the browser then complains only about a magic word.
    const name = typeof source === 'string' ? source : 'the given source'
    throw new Error(`cannot load this version's crdt.wasm from ${name}: ${String(cause)}`, { cause })
  }
}

async function compile(source: ModuleSource): Promise<WebAssembly.Module> {
  if (isBytes(source) || isBuiltIn(source, 'ArrayBuffer'))
    return WebAssembly.compile(new Uint8Array(source as ArrayBuffer))
  if (typeof source !== 'string') return source
  const response = await fetch(source)
  if (!response.ok) throw new Error(`the server answers with the status ${String(response.status)}`)
  // A browser streams only a response that has the right type.
  if (response.headers.get('content-type') === 'application/wasm')
    return WebAssembly.compileStreaming(response)
  return WebAssembly.compile(await response.arrayBuffer())
}

/** Two attempts may both get a module, and a second instance would take the memory from the open documents. */
async function instantiateOnce(module: WebAssembly.Module | Uint8Array): Promise<void> {
  instantiating ??= instantiate({ module_or_path: module }).catch((error: unknown) => {
    instantiating = undefined
    throw error
  })
  await instantiating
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
