// Headless Chromium, and a web server for a page under test.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import http from 'node:http'
import { delimiter, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { chromium } from 'playwright-core'
import { DEADLINE_MS, defer } from './index.mjs'

const PAGE = '<!doctype html><meta charset="utf-8"><main></main><script type="module" src="/app.js"></script>'
const ARGS = ['--disable-gpu', '--disable-background-networking', '--disable-component-update', '--disable-quic', '--disable-sync', '--no-first-run']

export function launch() {
  const executablePath = process.env.CHROMIUM ?? process.env.PATH.split(delimiter).map(dir => join(dir, 'chromium')).find(existsSync)
  if (!executablePath) throw new Error('chromium is not on PATH: install it, or set CHROMIUM to the path of the browser')
  return chromium.launch({ executablePath, args: ARGS })
}

/** A browser profile of its own, whose pages are tabs of one browser. An uncaught error in any of them fails the test. */
export async function newProfile(t, browser, options) {
  const context = await browser.newContext(options)
  const errors = []
  context.setDefaultTimeout(DEADLINE_MS)
  context.on('weberror', event => errors.push(event.error().stack))
  defer(t, async () => {
    // Chromium can crash when a profile is closed while one of its pages is in a transaction of IndexedDB.
    await Promise.all(context.pages().map(page => page.close()))
    await context.close()
    assert.deepEqual(errors, [])
  })
  return context
}

/** Bundles the module at a URL, and serves it in an empty page. */
export async function servePage(entry) {
  const { outputFiles: [bundle] } = await build({ entryPoints: [fileURLToPath(entry)], bundle: true, format: 'esm', write: false })
  const server = http.createServer((request, response) => {
    const [type, body] = request.url === '/app.js' ? ['text/javascript', bundle.text] : ['text/html', PAGE]
    response.writeHead(200, { 'content-type': `${type}; charset=utf-8` }).end(body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { origin: `http://127.0.0.1:${server.address().port}`, close: () => server.close() }
}
