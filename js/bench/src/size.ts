// Prints what a browser downloads for each library: all of its exports, bundled and minified, and its WebAssembly module.

import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { brotliCompressSync, gzipSync } from 'node:zlib'

import { build } from 'esbuild'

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

const ownModule = readFileSync(new URL('../dist/generated/crdt.wasm', ROOT))
console.log(header(['Size, KB', 'WebAssembly module, uncompressed', 'JavaScript and module, with gzip']))
print('crdt', await bundle('../dist/index.js'), ownModule)
print('yjs', await bundle('yjs'))
await printWithModule('loro', 'loro-crdt/web', 'loro-crdt/web/loro_wasm_bg.wasm')
await printWithModule('automerge', '@automerge/automerge/slim', '@automerge/automerge/dist/automerge.wasm')
console.log(`\ncrdt.wasm has ${kilobytes(brotliCompressSync(ownModule).length)} KB with brotli.`)
