// Loads the WebAssembly module of the vaults.

import { unpackModule } from '../embedded.js'
import instantiate from '../generated/vault-bindings.js'
import gzipInBase64 from '../generated/vault-module.js'
import { init } from '../init.js'

let loading: Promise<unknown> | undefined

async function load(): Promise<void> {
  await instantiate({ module_or_path: await unpackModule(gzipInBase64) })
}

/** Loads both modules, once. */
export async function initVaults(): Promise<void> {
  loading ??= load().catch((error: unknown) => {
    loading = undefined
    throw error
  })
  await Promise.all([init(), loading])
}
