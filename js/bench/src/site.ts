// Serves an app of one script on loopback, and visits it in Chromium.

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { brotliCompressSync } from 'node:zlib'

import { build, type Plugin } from 'esbuild'
import type { BrowserContext, CDPSession } from 'playwright-core'

const ROOT = new URL('..', import.meta.url)
/** 20 Mbit/s, with round trips of 20 ms. */
const NETWORK = { offline: false, latency: 20, downloadThroughput: 2.5e6, uploadThroughput: 2.5e6 }

export interface App {
  /** It leaves the outcome of its first edit in `result`. */
  script: string
  /** The file that is served as `/module.wasm`. */
  module?: string
  /** The bytes that are served as `/document`. */
  document?: Uint8Array
}

export interface Visit {
  result: unknown
  /** The time from navigation to the end of the script. */
  ms: number
  /** The processor time of the tab's process, with the threads that compile WebAssembly. */
  cpuMs: number
}

/** Lets the code that other benchmarks run in Node use each library's entry for browsers. */
const browserEntries: Plugin = {
  name: 'browser-entries',
  setup(bundler) {
    bundler.onResolve({ filter: /\/dist\/node\.js$/ }, () => ({
      path: fileURLToPath(new URL('../dist/slim.js', ROOT)),
    }))
    bundler.onResolve({ filter: /^loro-crdt$/ }, ({ kind, resolveDir }) =>
      bundler.resolve('loro-crdt/web', { kind, resolveDir }),
    )
  },
}

export async function serve({ script, module, document }: App): Promise<{ url: string; close(): void }> {
  const contents = `${script}\nglobalThis.firstEdit = { result, ms: performance.now() }`
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: fileURLToPath(ROOT) },
    plugins: [browserEntries],
    bundle: true,
    minify: true,
    format: 'esm',
    write: false,
  })

  const files = new Map<string | undefined, { type: string; body: Uint8Array }>()
  const add = (path: string, type: string, content: string | Uint8Array) => {
    files.set(path, { type, body: brotliCompressSync(content) })
  }
  add('/', 'text/html', '<!doctype html><script type="module" src="/app.js"></script>')
  add('/app.js', 'text/javascript', outputFiles[0]?.text ?? '')
  if (module !== undefined) add('/module.wasm', 'application/wasm', readFileSync(new URL(module, ROOT)))
  if (document !== undefined) add('/document', 'application/octet-stream', document)

  const server = createServer(({ url }, response) => {
    const file = files.get(url)
    if (file === undefined) {
      response.writeHead(404).end()
      return
    }
    response.writeHead(200, {
      'content-type': file.type,
      'content-encoding': 'br',
      'cache-control': 'max-age=31536000, immutable',
    })
    response.end(file.body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  return { url: `http://127.0.0.1:${String(port)}`, close: () => server.close() }
}

async function processMs(devtools: CDPSession): Promise<number> {
  const { metrics } = await devtools.send('Performance.getMetrics')
  const seconds = metrics.find(({ name }) => name === 'ProcessTime')?.value ?? NaN
  return seconds * 1000
}

/** Each visit has a tab of its own, so that no compiled module is left in memory. */
export async function visit(browser: BrowserContext, url: string, isCold: boolean): Promise<Visit> {
  const tab = await browser.newPage()
  const devtools = await browser.newCDPSession(tab)
  await devtools.send('Network.enable')
  await devtools.send('Network.emulateNetworkConditions', NETWORK)
  await devtools.send('Performance.enable')
  if (isCold) await devtools.send('Network.clearBrowserCache')
  // The browser is busy with the new tab at first.
  await sleep(500)
  const cpuBefore = await processMs(devtools)
  await tab.goto(url)
  const firstEdit = await tab.waitForFunction('globalThis.firstEdit')
  const cpuMs = (await processMs(devtools)) - cpuBefore
  const { result, ms } = (await firstEdit.jsonValue()) as Omit<Visit, 'cpuMs'>
  await tab.close()
  return { result, ms, cpuMs }
}
