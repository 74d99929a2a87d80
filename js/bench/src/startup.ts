// Measures the time from navigation to the first edit in Chromium, with an empty cache and with a full one.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { brotliCompressSync } from 'node:zlib'

import { build } from 'esbuild'
import type { BrowserContext } from 'playwright-core'

import { launchChromium } from './chromium.js'
import { format, header, row } from './table.js'

const ROOT = new URL('..', import.meta.url)
const ROUNDS = 5
/** 20 Mbit/s, with round trips of 20 ms. */
const NETWORK = { offline: false, latency: 20, downloadThroughput: 2.5e6, uploadThroughput: 2.5e6 }

interface App {
  /** It types one character, and leaves the result in `text`. */
  script: string
  /** The file that is served as `/module.wasm`. */
  module?: string
}

const APPS: Record<string, App> = {
  'crdt, default import': {
    script: `import { Doc, init } from '../dist/index.js'
      await init()
      const text = new Doc().text('text')
      text.insert(0, 'x')`,
  },
  'crdt, module as a file': {
    script: `import { Doc, initFrom } from '../dist/slim.js'
      await initFrom('/module.wasm')
      const text = new Doc().text('text')
      text.insert(0, 'x')`,
    module: '../dist/generated/crdt.wasm',
  },
  yjs: {
    script: `import { Doc } from 'yjs'
      const text = new Doc().getText('text')
      text.insert(0, 'x')`,
  },
  loro: {
    script: `import init, { LoroDoc } from 'loro-crdt/web'
      await init({ module_or_path: '/module.wasm' })
      const text = new LoroDoc().getText('text')
      text.insert(0, 'x')`,
    module: 'node_modules/loro-crdt/web/loro_wasm_bg.wasm',
  },
  automerge: {
    script: `import { from, initializeWasm } from '@automerge/automerge/slim'
      await initializeWasm('/module.wasm')
      const { text } = from({ text: 'x' })`,
    module: 'node_modules/@automerge/automerge/dist/automerge.wasm',
  },
}

async function serve({ script, module }: App): Promise<Server> {
  const contents = `${script}\nglobalThis.firstEdit = { text: text.toString(), ms: performance.now() }`
  const stdin = { contents, resolveDir: fileURLToPath(ROOT) }
  const { outputFiles } = await build({ stdin, bundle: true, minify: true, format: 'esm', write: false })

  const files = new Map<string | undefined, { type: string; body: Uint8Array }>()
  const add = (path: string, type: string, content: string | Uint8Array) => {
    files.set(path, { type, body: brotliCompressSync(content) })
  }
  add('/', 'text/html', '<!doctype html><script type="module" src="/app.js"></script>')
  add('/app.js', 'text/javascript', outputFiles[0]?.text ?? '')
  if (module !== undefined) add('/module.wasm', 'application/wasm', readFileSync(new URL(module, ROOT)))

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
  return server
}

/** Each visit has a tab of its own, so that no compiled module is left in memory. */
async function visit(browser: BrowserContext, url: string, isCold: boolean): Promise<number> {
  const tab = await browser.newPage()
  const devtools = await browser.newCDPSession(tab)
  await devtools.send('Network.enable')
  await devtools.send('Network.emulateNetworkConditions', NETWORK)
  if (isCold) await devtools.send('Network.clearBrowserCache')
  // The browser is busy with the new tab at first.
  await sleep(500)
  await tab.goto(url)
  const result = await tab.waitForFunction('globalThis.firstEdit')
  const { text, ms } = (await result.jsonValue()) as { text: string; ms: number }
  assert.equal(text, 'x')
  await tab.close()
  return ms
}

const profile = mkdtempSync(join(tmpdir(), 'startup-bench-'))
const browser = await launchChromium(profile)
try {
  console.log(header(['Navigation to the first edit, ms', 'Cold', 'Cached']))
  for (const [name, app] of Object.entries(APPS)) {
    const server = await serve(app)
    const url = `http://127.0.0.1:${String((server.address() as AddressInfo).port)}`
    const medians = []
    for (const isCold of [true, false]) {
      const times = []
      for (let round = 0; round < ROUNDS; round++) times.push(await visit(browser, url, isCold))
      times.sort((a, b) => a - b)
      medians.push(format(times[ROUNDS >> 1] ?? NaN))
    }
    console.log(row([name, ...medians]))
    server.close()
  }
} finally {
  await browser.close()
  rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
}
