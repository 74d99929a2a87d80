// Measures a workspace in Chromium, and its first sync beside that of automerge-repo. SYNC_DAEMON names a release build of the daemon.

import { fork, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

import { build } from 'esbuild'
import type { Page as Tab } from 'playwright-core'

import { launchChromium } from './chromium.js'
import { header, row } from './table.js'
import type { AutomergePage } from './workspace/automerge-page.js'
import { noteOf } from './workspace/notes.js'
import type { Page } from './workspace/page.js'

declare const bench: Page
const { values } = parseArgs({
  options: { documents: { type: 'string', default: '10000' }, alone: { type: 'boolean' } },
})
const COUNT = Number(values.documents)
/** automerge-repo is stopped after this many times the duration of the workspace's first sync. */
const PATIENCE = 5
const folder = mkdtempSync(join(tmpdir(), 'workspace-bench-'))
const sibling = (path: string) => fileURLToPath(new URL(path, import.meta.url))
const print = (what: string, value: number) => {
  console.log(row([what, value.toLocaleString('en-US', { maximumSignificantDigits: 3 })]))
}

async function listen(script = ''): Promise<{ port: string; close: () => void }> {
  const server = createServer(({ url }, response) => {
    response.setHeader('content-type', url === '/app.js' ? 'text/javascript' : 'text/html')
    response.end(url === '/app.js' ? script : '<!doctype html><script type="module" src="/app.js"></script>')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { port: String((server.address() as AddressInfo).port), close: () => void server.close() }
}

/** Serves a page, and returns a function that loads it in a newly started browser. All of these share a profile. */
async function site(name: string): Promise<<Result>(work: (tab: Tab) => Promise<Result>) => Promise<Result>> {
  const alias = {
    '@automerge/automerge-repo': '@automerge/automerge-repo/slim',
    '@automerge/automerge-repo/slim': '@automerge/automerge-repo/slim',
  }
  const { outputFiles } = await build({
    entryPoints: [sibling(`workspace/${name}.js`)],
    bundle: true,
    format: 'esm',
    write: false,
    alias,
  })
  const { port } = await listen(outputFiles[0]?.text)
  return async (work) => {
    const browser = await launchChromium(join(folder, name))
    const tab = await browser.newPage()
    await tab.goto(`http://127.0.0.1:${port}`)
    // The browser is busy with its own start at first.
    await sleep(2000)
    return work(tab).finally(() => browser.close())
  }
}

async function timed(work: Promise<number>): Promise<number> {
  const begun = performance.now()
  const count = await work
  if (count !== COUNT) throw new Error(`${String(count)} documents have arrived`)
  return performance.now() - begun
}

async function measureWorkspace(): Promise<number> {
  const { port, close } = await listen()
  close()
  const address = `127.0.0.1:${port}`
  const run = async () => {
    const args = [
      'run',
      '--listen',
      address,
      '--data-dir',
      join(folder, 'daemon'),
      '--origin',
      'http://127.0.0.1:*',
    ]
    const child = spawn(process.env.SYNC_DAEMON ?? 'sync-daemon', args, { stdio: 'ignore' })
    process.on('exit', () => child.kill('SIGKILL'))
    while (
      !(await fetch(`http://${address}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      ))
    )
      await sleep(50)
    return child
  }
  const put = async (index: number, title = noteOf(index).title) => {
    const options = {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ ...noteOf(index), title }),
    }
    const response = await fetch(`http://${address}/v1/doc/notes/${String(index)}`, options)
    if (!response.ok) throw new Error(await response.text())
    await response.text()
  }
  const daemon = await run()
  for (let first = 0; first < COUNT; first += 50)
    await Promise.all(Array.from({ length: Math.min(50, COUNT - first) }, (_, n) => put(first + n)))
  const visit = await site('page')
  const sync = (tab: Tab) => tab.evaluate((server) => bench.start(server).then(() => bench.sync()), address)

  const firstSync = await visit((tab) => timed(sync(tab)).finally(() => tab.evaluate(() => bench.close())))
  print('First sync, ms', firstSync)
  await visit(async (tab) => {
    print('Start and reconnect when up to date, ms', await timed(sync(tab)))
    await sleep(2000)
    print('That reconnect, bytes in both directions', await tab.evaluate(() => bench.counts.bytes))
    await put(7, 'Changed')
    await tab.waitForFunction(() => bench.hasTitle('Changed'))
    await sleep(3000)
    print('Rows computed since the start, after one remote edit', await tab.evaluate(() => bench.counts.rows))
  })
  daemon.kill()
  await once(daemon, 'exit')
  const starts = []
  for (let round = 0; round < 5; round++)
    starts.push(
      await visit((tab) =>
        tab.evaluate(async (server) => ({ ...(await bench.start(server)), ...bench.counts }), address),
      ),
    )
  print(
    'Offline start to the first page of a query, median of 5, ms',
    starts.map(({ ms }) => ms).sort((a, b) => a - b)[2] ?? NaN,
  )
  print(
    'Documents loaded in these starts',
    starts.reduce((sum, { loads }) => sum + loads, 0),
  )
  return firstSync
}

async function measureAutomerge(limitMs: number): Promise<{ ms: number; count: number }> {
  const server = fork(sibling('workspace/automerge-server.js'), [String(COUNT)])
  process.on('exit', () => server.kill('SIGKILL'))
  const [{ urls, port }] = (await once(server, 'message')) as [{ urls: string[]; port: number }]
  const visit = await site('automerge-page')
  const options = { url: `ws://127.0.0.1:${String(port)}`, urls, limitMs }
  return visit(async (tab) => {
    const begun = performance.now()
    const count = await tab.evaluate(
      ({ url, urls, limitMs }) => (bench as unknown as AutomergePage).sync(url, urls, limitMs),
      options,
    )
    return { ms: performance.now() - begun, count }
  })
}

try {
  console.log(header([`${COUNT.toLocaleString('en-US')} documents`, 'Result']))
  const ours = await measureWorkspace()
  if (!values.alone) {
    const { ms, count } = await measureAutomerge(PATIENCE * ours)
    print('First sync of automerge-repo, ms', ms)
    print('Documents that it had by then', count)
    print(count < COUNT ? 'Ratio of the first syncs, at most' : 'Ratio of the first syncs', ours / ms)
  }
} finally {
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
}
process.exit()
