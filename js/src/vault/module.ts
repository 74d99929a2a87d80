// Loads the WebAssembly module of the vaults.

import { fromBase64 } from '../base64.js'
import instantiate from '../generated/vault-bindings.js'
import gzipInBase64 from '../generated/vault-module.js'
import { init } from '../init.js'

let loading: Promise<unknown> | undefined

async function load(): Promise<void> {
  const bytes = new Blob([fromBase64(gzipInBase64)]).stream().pipeThrough(new DecompressionStream('gzip'))
  await instantiate({ module_or_path: await new Response(bytes).arrayBuffer() })
}

/** Loads both modules, once. */
export async function initVaults(): Promise<void> {
  loading ??= load().catch((error: unknown) => {
    loading = undefined
    throw error
  })
  await Promise.all([init(), loading])
}
