// Headless Chromium, and a web server for the editor.
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import http from 'node:http'
import { delimiter, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { chromium } from 'playwright-core'
import { defer } from './cleanup.mjs'
import { DEADLINE_MS } from './wait.mjs'

const PAGE = '<!doctype html><meta charset="utf-8"><main></main><script src="/app.js"></script>'
const OFFLINE = ['--disable-background-networking', '--disable-component-update', '--disable-quic', '--disable-sync', '--no-first-run']

function findChromium() {
  const candidates = process.env.PATH.split(delimiter).map(directory => join(directory, 'chromium'))
  const path = process.env.CHROMIUM ?? candidates.find(existsSync)
  if (!path) throw new Error('chromium is not on PATH: install it, or set CHROMIUM to the path of the browser')
  return path
}

async function serveEditor() {
  const entryPoints = [fileURLToPath(new URL('editor-page.mjs', import.meta.url))]
  const { outputFiles: [bundle] } = await build({ entryPoints, bundle: true, write: false })
  const server = http.createServer((request, response) => {
    const [type, body] = request.url === '/app.js' ? ['text/javascript', bundle.text] : ['text/html', PAGE]
    response.writeHead(200, { 'content-type': `${type}; charset=utf-8` }).end(body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}

export async function startBrowser() {
  const executablePath = findChromium()
  const server = await serveEditor()
  const browser = await chromium.launch({ executablePath, args: ['--disable-gpu', ...OFFLINE] })
  const origin = `http://127.0.0.1:${server.address().port}`
  /** Opens an empty page in a new profile. */
  async function newPage(t, options) {
    const page = await browser.newPage(options)
    defer(t, () => page.close())
    page.setDefaultTimeout(DEADLINE_MS)
    return page
  }
  return {
    origin,
    newPage,
    /** Opens the editor in a new profile, and waits until it is synced. The page has the global `app`. */
    async openEditor(t, daemon, provider, editor = 'Tiptap') {
      const page = await newPage(t)
      await page.goto(`${origin}/?${new URLSearchParams({ server: daemon.url, provider, editor })}`)
      await page.waitForFunction('app.provider.synced')
      return page
    },
    async close() {
      await browser.close()
      server.close()
    },
  }
}
