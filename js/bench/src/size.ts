// Prints what a browser downloads for each library: all of its exports, bundled and minified, and its WebAssembly module.

import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'

import { build } from 'esbuild'

import { unpackModule } from '../../dist/embedded.js'
import gzipInBase64 from '../../dist/generated/module.js'
import { header, row } from './table.js'

const ROOT = new URL('..', import.meta.url)

function kilobytes(bytes: number): string {
  return Math.round(bytes / 1000).toLocaleString('en-US')
}

async function bundle(entry: string): Promise<Uint8Array[]> {
  const stdin = { contents: `export * from '${entry}'`, resolveDir: fileURLToPath(ROOT) }
  const { outputFiles } = await build({ stdin, bundle: true, minify: true, format: 'esm', write: false })
  return outputFiles.map(({ contents }) => contents)
}

function print(name: string, downloads: Uint8Array[], module?: Uint8Array): void {
  const compressed = downloads.reduce((sum, file) => sum + gzipSync(file, { level: 9 }).length, 0)
  console.log(row([name, module === undefined ? '–' : kilobytes(module.length), kilobytes(compressed)]))
}

async function printWithModule(name: string, entry: string, path: string): Promise<void> {
  const module = readFileSync(new URL(`node_modules/${path}`, ROOT))
  print(name, [...(await bundle(entry)), module], module)
}

console.log(header(['Size, KB', 'WebAssembly module, uncompressed', 'JavaScript and module, with gzip']))
print('crdt', await bundle('../dist/index.js'), await unpackModule(gzipInBase64))
print('yjs', await bundle('yjs'))
await printWithModule('loro', 'loro-crdt/web', 'loro-crdt/web/loro_wasm_bg.wasm')
await printWithModule('automerge', '@automerge/automerge/slim', '@automerge/automerge/dist/automerge.wasm')
