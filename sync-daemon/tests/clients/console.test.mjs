// The web console in headless Chromium, on real daemons that require tokens. Set SCREENSHOTS to a directory to keep pictures.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import jwt from 'jsonwebtoken'
import WebSocket from 'ws'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'
import { startBrowser } from './support/browser.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { Relay } from './support/relay.mjs'
import { until } from './support/wait.mjs'

const KEY = 'the-signing-key-of-the-console-tests-0123456789'
const MARKUP = '<img src=x onerror=alert(1)>'
const DESKTOP = { width: 1280, height: 900 }
const PHONE = { width: 375, height: 740 }

const sign = claims => jwt.sign(claims, KEY, { expiresIn: '1h' })
const operator = sign({ sub: 'operator', read: ['*'] })
const scratch = mkdtempSync(join(tmpdir(), 'sync-daemon-console-'))
const keys = join(scratch, 'keys')
let browser

before(async () => {
  writeFileSync(keys, `${KEY}\n`, { mode: 0o600 })
  browser = await startBrowser()
})
after(async () => {
  await browser?.close()
  rmSync(scratch, { recursive: true })
})

function startDaemon(t, name, ...peers) {
  const token = sign({ write: ['*'], daemon: true })
  return Daemon.start(t, '--name', name, '--keys', keys, '--access-token', token, ...peers.flatMap(peer => ['--peer', peer.url]))
}

/** A reverse proxy that passes only the paths under /crdt/. Returns the console's URL. */
async function proxy(t, daemon) {
  const server = http.createServer((request, response) => {
    const fail = status => response.writeHead(status, { 'content-type': 'text/html' }).end('<h1>The proxy has failed</h1>')
    if (!request.url.startsWith('/crdt/')) return fail(404)
    if (!daemon.port) return fail(502)
    const options = { host: '127.0.0.1', port: daemon.port, path: request.url.slice('/crdt'.length), headers: request.headers }
    const relay = answer => answer.pipe(response.writeHead(answer.statusCode, answer.headers))
    request.pipe(http.request({ ...options, method: request.method }, relay).on('error', () => response.destroy()))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => server.close().closeAllConnections())
  return `http://127.0.0.1:${server.address().port}/crdt/`
}

/** Opens a page. The test fails if a script throws, breaks the page's policy, or opens a dialog. */
async function open(t, url, options = {}) {
  const page = await browser.newPage(t, { viewport: DESKTOP, ...options })
  const faults = []
  page.on('pageerror', error => faults.push(error.message))
  page.on('dialog', dialog => faults.push(`a dialog: ${dialog.message()}`))
  page.on('console', message => /Content Security Policy|Trusted/.test(message.text()) && faults.push(message.text()))
  defer(t, () => assert.deepEqual(faults, []))
  await page.goto(url)
  return page
}

/** A y-websocket client of this user. */
async function yjsClient(t, daemon, room, sub) {
  const doc = new Y.Doc()
  const params = { access_token: sign({ sub, write: ['*'] }) }
  const provider = new WebsocketProvider(`${daemon.url}/yjs`, room, doc, { WebSocketPolyfill: WebSocket, disableBc: true, params })
  defer(t, () => [provider, doc].forEach(part => part.destroy()))
  await until('the client is synced', () => provider.synced)
  return doc
}

const put = (daemon, name, ...values) => daemon.command('put', '--access-token', sign({ sub: 'ada', write: ['*'] }), '--', name, ...values)

const sees = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor()

/** Checks that the page fits the screen's width, and keeps a picture of it. */
async function look(page, name) {
  await until(`${name} fits the screen`, () => page.evaluate('document.documentElement.scrollWidth <= innerWidth'))
  if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}.png`), fullPage: true })
}

test('the graph follows a link that stalls, is cut and heals', async t => {
  const berlin = await startDaemon(t, 'berlin')
  const paris = await startDaemon(t, 'paris', berlin)
  const route = { port: paris.port }
  const link = await Relay.start(t, route)
  const oslo = await startDaemon(t, 'oslo', berlin, link)
  const edge = await startDaemon(t, MARKUP, oslo)
  const text = (await yjsClient(t, oslo, 'draft', 'grace')).getText('body')
  await yjsClient(t, berlin, 'draft', MARKUP)
  const typing = setInterval(() => text.insert(0, 'word '), 100)
  defer(t, () => clearInterval(typing))

  // Berlin dials nobody, so all that it knows has crossed a link against the direction of dialing.
  const page = await open(t, `${await proxy(t, berlin)}#${operator}`)
  await sees(page, '#link-count', '4 of 4')
  await sees(page, '#client-count', '2')
  assert.ok(!page.url().includes(operator))
  assert.deepEqual(await page.locator('#daemons button').allTextContents(), [MARKUP, 'berlin', 'oslo', 'paris'])
  await sees(page, 'figcaption', /Events received[1-9]/)
  await look(page, 'network')

  link.stall()
  await sees(page, '#graph-links .late', /\d+ s lag/)
  await look(page, 'network-lag')
  route.port = undefined
  link.cut()
  await sees(page, '#graph-links .bad', 'down')
  await sees(page, '#problems', 'The link between oslo and paris is down')
  await sees(page, '#daemon-count', '4 of 4')
  await look(page, 'network-cut')
  route.port = paris.port

  await page.emulateMedia({ colorScheme: 'dark' })
  await edge.stop('SIGKILL')
  await sees(page, '#problems', `${MARKUP} is unreachable`)
  await page.setViewportSize(PHONE)
  await look(page, 'network-phone-dark')

  await edge.start()
  await sees(page, '#link-count', '4 of 4')
  await sees(page, '#daemon-count', '4 of 4')
  assert.equal(await page.locator('#problems li, #graph .bad').count(), 0)

  await page.getByRole('link', { name: 'Clients' }).click()
  await sees(page, '#client-table tbody tr', `${MARKUP}y-websocket`)
  await look(page, 'clients-phone-dark')
  await page.getByLabel('Filter the clients').fill('nobody')
  await sees(page, '#client-table', 'No client matches')
})

test('documents are found, opened and followed, and their text stays text', async t => {
  const daemon = await startDaemon(t, 'berlin')
  const hostile = [MARKUP, '"><script>alert(1)</script>', 'a/b/..c?d#e%41 +&', '__proto__', `long/${'w'.repeat(600)}`]
  for (const name of [...hostile, 'invoice\u202efdp.exe']) await put(daemon, name, `${MARKUP.slice(0, 4)}=${MARKUP}`, '__proto__=1')
  await put(daemon, 'notes/shopping', 'title=Shopping', 'id=9007199254740993', 'items/milk=true')
  const writer = sign({ write: ['*'] })
  await Promise.all(Array.from({ length: 60 }, (_, n) => fetch(`http://127.0.0.1:${daemon.port}/v1/command/orders/${100 + n}`, {
    method: 'POST',
    headers: { authorization: `Bearer ${writer}`, 'content-type': 'application/json' },
    body: JSON.stringify({ id: `order-${n}`, command: { put: [['total', n]] } }),
  }).then(response => assert.equal(response.status, 200))))

  const page = await open(t, `${await proxy(t, daemon)}#/documents`)
  await page.getByLabel('Access token').fill('wrong')
  await page.keyboard.press('Enter')
  await sees(page, '#sign-in-error', 'access token')
  await look(page, 'sign-in')
  await page.keyboard.type(` Bearer ${operator} `)
  await page.keyboard.press('Enter')
  await sees(page, '#results-state', '1 to 50')
  await sees(page, '#results', 'invoice\\u{202e}fdp.exe')

  for (const name of hostile) {
    await page.locator('#results').getByText(name, { exact: true }).click()
    await sees(page, '#document-name', name)
    await sees(page, '#value', `<img:"${MARKUP}"`)
    await sees(page, '#value', '__proto__:1')
  }
  assert.equal(await page.locator('main img, main script').count(), 0)
  await look(page, 'documents-hostile')
  await page.getByRole('button', { name: 'Next' }).click()
  await sees(page, '#results-state', '51 to 67')

  // By keyboard alone.
  await page.keyboard.press('/')
  await page.keyboard.type('notes/')
  await sees(page, '#results-state', '1 document')
  await page.keyboard.press('ArrowDown')
  await page.keyboard.press('Enter')
  await sees(page, '#value', 'id:9007199254740993')
  await sees(page, '#writers', 'ada')
  await sees(page, '#document-facts', /On disk\d+ B/)
  await put(daemon, 'notes/shopping', 'title=Groceries')
  await sees(page, '#value', 'title:"Groceries"')
  assert.equal(await page.locator(':focus bdi').textContent(), 'notes/shopping')
  await page.getByLabel('Where to match').selectOption('contains')
  await page.getByLabel('Search by name').fill('S/')
  await sees(page, '#results-state', '1 to 50')
  await look(page, 'documents')
  await page.setViewportSize(PHONE)
  await look(page, 'document-phone')

  await daemon.stop('SIGKILL')
  await sees(page, '#offline', 'The daemon does not answer')
  await look(page, 'offline-phone')
  await daemon.start()
  await daemon.command('delete', '--access-token', writer, 'notes/shopping')
  await sees(page, '#value-note', 'deleted')
  await page.locator('#offline').waitFor({ state: 'hidden' })
  await page.getByRole('link', { name: 'All documents' }).click()
  await look(page, 'documents-phone')

  await page.getByRole('button', { name: 'Sign out' }).click()
  await sees(page, '#sign-in', 'Sign in')
  assert.deepEqual(await page.evaluate('[sessionStorage.length, localStorage.length, document.querySelector("#results").textContent]'), [0, 0, ''])
})

test('versions are saved, viewed, compared and restored', async t => {
  const daemon = await startDaemon(t, 'berlin')
  const root = (await yjsClient(t, daemon, 'trip', 'grace')).getMap('trip')
  root.set('plan', 'We leave on Monday at nine.')
  root.set('stops', ['Lund', 'Oslo'])
  const url = `${await proxy(t, daemon)}#/documents/yjs%2Ftrip`
  const signIn = async claims => {
    const page = await open(t, url)
    await page.getByLabel('Access token').fill(sign(claims))
    await page.keyboard.press('Enter')
    return page
  }
  const page = await signIn({ sub: 'ada', write: ['*'] })
  const save = async name => {
    await page.getByLabel('Name of the new version').fill(name)
    await page.keyboard.press('Enter')
  }
  const click = (on, version, name) => on.locator('#versions tr', { hasText: version }).getByRole('button', { name }).click()

  await sees(page, '#value', 'Oslo')
  await sees(page, '#versions', 'no versions')
  await save('Draft')
  await sees(page, '#versions tr', /Draft.*ada/)
  root.set('plan', 'We leave on Friday at nine.')
  root.set('stops', ['Oslo'])
  root.set('note', MARKUP)
  await sees(page, '#value', MARKUP)
  await save('Draft')
  await sees(page, '#versions-result.bad', /name/)
  await save(MARKUP)
  await sees(page, '#versions', MARKUP)
  root.set('plan', 'We stay at home.')
  await sees(page, '#value', 'home')

  await click(page, 'Draft', 'View')
  await sees(page, '#version-value', 'Monday')
  await look(page, 'version')
  await click(page, 'Draft', 'Compare')
  await sees(page, '#version-changes ins', 'stay at home.')
  await page.locator('#compare-to').selectOption({ index: 1 })
  await sees(page, '#version-changes ins', 'Friday')
  const texts = selector => page.locator(`#version-changes ${selector}:not(:empty)`).allInnerTexts().then(all => all.map(text => text.trim()))
  assert.deepEqual([await texts('del'), await texts('.old'), await texts('.new')], [['Monday'], ['"Lund"'], [`"${MARKUP}"`]])
  await look(page, 'versions-compare')

  await click(page, 'Draft', 'Restore')
  await sees(page, 'dialog', 'Restore Draft')
  await look(page, 'versions-confirm')
  await page.getByRole('button', { name: 'Cancel' }).click()
  const reader = await signIn({ read: ['*'] })
  await sees(reader, '#versions', /the right to write/)
  assert.equal(root.get('plan'), 'We stay at home.')

  await click(page, 'Draft', 'Restore')
  await page.locator('#restore').click()
  await sees(page, '#versions-result.good', 'Restored Draft')
  await until('the client has the old content', () => root.get('plan').includes('Monday'))
  assert.deepEqual(root.toJSON(), { plan: 'We leave on Monday at nine.', stops: ['Lund', 'Oslo'] })
  await click(page, 'Before a restore', 'Compare')
  await sees(page, '#version-changes del', 'stay at home.')
  assert.equal(await page.locator('main img').count(), 0)
  await page.emulateMedia({ colorScheme: 'dark' })
  await page.setViewportSize(PHONE)
  await look(page, 'versions-phone-dark')
})

test('a limited token sees only its documents, even huge and deep ones', async t => {
  const daemon = await startDaemon(t, 'berlin')
  await put(daemon, 'wages', 'ada=1')
  const map = (await yjsClient(t, daemon, 'big', 'grace')).getMap('root')
  map.set('list', Array.from({ length: 20_000 }, (_, n) => n))
  map.set('deep', Array.from({ length: 50 }).reduce(inner => ({ inner }), 'bottom'))

  const page = await open(t, `${await proxy(t, daemon)}#${sign({ read: ['yjs/*'] })}`, { viewport: PHONE })
  await sees(page, '#network-error', 'requires an access token that may read')
  await page.getByRole('link', { name: 'Documents' }).click()
  await sees(page, '#results', 'yjs/big')
  assert.equal(await page.locator('#results li').count(), 1)
  await page.locator('#results a').click()
  await sees(page, '#value', 'Show more (19,900 left)')
  await sees(page, '#writers', 'grace')
  await page.evaluate(`(async () => {
    for (let closed; (closed = document.querySelector('#value details:not([open])'));) {
      closed.open = true
      await new Promise(resolve => closed.addEventListener('toggle', resolve))
    }
  })()`)
  await sees(page, '#value', '"bottom"')
  await look(page, 'deep-phone')

  map.set('text', 'x'.repeat(3 << 20))
  await sees(page, '#value-note', 'has changed since')
  await page.getByRole('button', { name: 'Load the value' }).click()
  await sees(page, '#value', 'characters left')
  assert.ok(await page.locator('#value *').count() < 2000)
  const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download' }).click()])
  assert.deepEqual(JSON.parse(readFileSync(await download.path(), 'utf8')), { root: map.toJSON() })

  await page.evaluate('location.hash = "#/documents/wages"')
  await sees(page, '#value-note', 'does not allow this document')

  // A page of another origin cannot frame the console.
  const other = await browser.newPage(t)
  await other.goto(`http://127.0.0.1:${daemon.port}/healthz`)
  const refusal = other.waitForEvent('console', message => message.text().includes('frame-ancestors'))
  await other.setContent(`<iframe src="${page.url()}"></iframe>`)
  await refusal
})

test('devices are paired, shown and unpaired', async t => {
  const [desktop, laptop] = await Promise.all([MARKUP, 'laptop'].map(name => Daemon.start(t, '--name', name, '--pair-listen', '127.0.0.1:0')))
  const [first, second] = await Promise.all([desktop, laptop].map(({ port }) => open(t, `http://127.0.0.1:${port}/#/devices`)))
  await first.getByLabel('Documents to share').fill('notes/*')
  await first.getByRole('button', { name: 'Make a ticket' }).click()
  await sees(first, '#ticket', 'sync1')
  const ticket = await first.locator('#ticket').textContent()
  for (const [text, result] of [[ticket.slice(0, 50), 'incomplete or mistyped'], [ticket, `Paired with ${MARKUP}`]]) {
    await second.getByLabel('Ticket of another device').fill(text)
    await second.getByRole('button', { name: 'Join' }).click()
    await sees(second, '#devices-result', result)
  }
  await sees(first, '#device-table', 'connected')
  await first.locator('#device-table').getByRole('button', { name: 'Share' }).click()
  await first.getByLabel('Names or prefixes').fill('photos/*')
  await first.getByRole('button', { name: 'Apply' }).click()
  await sees(second, '#device-table', 'it offers photos/*')

  await first.getByLabel('What the device may do').selectOption('read')
  await first.getByRole('button', { name: 'Make a ticket' }).click()
  await sees(first, '#ticket-table', 'notes/* (read only)')
  await look(first, 'devices')
  await first.setViewportSize({ width: 375, height: 700 })
  await look(first, 'devices-narrow')
  await first.locator('#ticket-table').getByRole('button', { name: 'Cancel' }).click()
  await sees(first, '#devices-result', 'cancelled')

  await first.locator('#device-table').getByRole('button', { name: 'Unpair' }).click()
  assert.equal(await first.locator('#unpair-here-only').isChecked(), false)
  await first.locator('#unpair').click()
  await sees(first, '#device-table', 'not paired with any device')
  await sees(second, '#device-table', 'the devices are not paired')
})
