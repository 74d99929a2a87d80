// Measures a page in Chromium from navigation to the first edit: of a new document with an empty cache and with a
// full one, and of a document that is a year old.

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

import type { BrowserContext } from 'playwright-core'

import { age, livesOf } from './aged/age.js'
import * as crdt from './aged/crdt.js'
import * as loro from './aged/loro.js'
import { launchChromium } from './chromium.js'
import { serve, visit, type App } from './site.js'
import { comparison, format, header, median, row } from './table.js'

const ROUNDS = 5
const AGED_ROUNDS = 11

const APPS: Record<string, App> = {
  'crdt, default import': {
    script: `import { Doc, init } from '../dist/index.js'
      await init()
      const text = new Doc().text('text')
      text.insert(0, 'x')
      const result = text.toString()`,
  },
  'crdt, module as a file': {
    script: `import { Doc, initFrom } from '../dist/slim.js'
      await initFrom('/module.wasm')
      const text = new Doc().text('text')
      text.insert(0, 'x')
      const result = text.toString()`,
    module: '../dist/generated/crdt.wasm',
  },
  yjs: {
    script: `import { Doc } from 'yjs'
      const text = new Doc().getText('text')
      text.insert(0, 'x')
      const result = text.toString()`,
  },
  loro: {
    script: `import init, { LoroDoc } from 'loro-crdt/web'
      await init({ module_or_path: '/module.wasm' })
      const text = new LoroDoc().getText('text')
      text.insert(0, 'x')
      const result = text.toString()`,
    module: 'node_modules/loro-crdt/web/loro_wasm_bg.wasm',
  },
  automerge: {
    script: `import { from, initializeWasm } from '@automerge/automerge/slim'
      await initializeWasm('/module.wasm')
      const result = from({ text: 'x' }).text`,
    module: 'node_modules/@automerge/automerge/dist/automerge.wasm',
  },
}

/** `start` loads the library, and the function `open` of its adapter in `aged/`. */
const AGED_APPS = [
  {
    open: crdt.open,
    module: '../dist/generated/crdt.wasm',
    start: `import { initFrom } from '../dist/slim.js'
      import { open } from './dist/aged/crdt.js'
      await initFrom('/module.wasm')`,
  },
  {
    open: loro.open,
    module: 'node_modules/loro-crdt/web/loro_wasm_bg.wasm',
    start: `import init from 'loro-crdt/web'
      import { open } from './dist/aged/loro.js'
      await init({ module_or_path: '/module.wasm' })`,
  },
]

async function measureNewDocuments(browser: BrowserContext): Promise<void> {
  console.log(header(['Navigation to the first edit, ms', 'Cold', 'Cached']))
  for (const [name, app] of Object.entries(APPS)) {
    const site = await serve(app)
    const medians = []
    for (const isCold of [true, false]) {
      const times = []
      for (let round = 0; round < ROUNDS; round++) {
        const { result, ms } = await visit(browser, site.url, isCold)
        assert.equal(result, 'x')
        times.push(ms)
      }
      medians.push(format(median(times)))
    }
    console.log(row([name, ...medians]))
    site.close()
  }
}

async function measureAgedDocuments(browser: BrowserContext): Promise<void> {
  console.log(header(['A later visit after a year, ms of CPU', '`crdt`', 'Loro', 'Ratio']))
  for (const [name, life] of Object.entries(livesOf(1))) {
    const figures = []
    for (const { open, module, start } of AGED_APPS) {
      const document = await age(open, life)
      const script = `${start}
        const file = await fetch('/document')
        const replica = open(new Uint8Array(await file.arrayBuffer()))
        const result = replica.read()
        replica.send(${JSON.stringify(life.next)})`
      const site = await serve({ script, module, document })
      // The first visit fills the cache.
      const first = await visit(browser, site.url, true)
      assert.deepEqual(first.result, open(document).read())
      const times = []
      for (let round = 0; round < AGED_ROUNDS; round++) {
        const { cpuMs } = await visit(browser, site.url, false)
        times.push(cpuMs)
      }
      figures.push({ ms: median(times), isStopped: false })
      site.close()
    }
    console.log(row([name, ...comparison(figures)]))
  }
}

const profile = mkdtempSync(join(tmpdir(), 'startup-bench-'))
const browser = await launchChromium(profile)
try {
  if (process.argv[2] !== 'aged') await measureNewDocuments(browser)
  await measureAgedDocuments(browser)
} finally {
  await browser.close()
  rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
}
