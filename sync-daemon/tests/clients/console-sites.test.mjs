// How the console shows hubs with many sites. Chromium runs its source files, and the daemon's answers are made up.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { layout } from '../../server/src/api/console/layout.js'
import { Rates } from '../../server/src/api/console/rates.js'
import { startBrowser } from './support/browser.mjs'

const SOURCES = new URL('../../server/src/api/console/', import.meta.url)
const REPORT = { age_ms: 0, uptime_ms: 0, version: '1', documents: 0, clients: 0, events_in: 0, bytes_in: 0, bytes_out: 0 }
let browser

before(async () => {
  browser = await startBrowser()
})
after(() => browser?.close())

const daemon = (name, figures, reachable = true) => ({ id: name, name, address: '', reachable, report: { ...REPORT, ...figures } })
const link = (from, to, lag_ms = 0) => ({ from, to, state: 'up', error: null, from_behind: 0, to_behind: 0, lag_ms })
const device = name => ({ id: name, name, read: [], write: [], offered: [], unaccepted: [], last_seen_ms: null, warning: null })

async function open(t, answers) {
  const page = await browser.newPage(t)
  await page.route('**/*', route => {
    const name = route.request().url().split('/').at(-1) || 'index.html'
    return route.fulfill(name in answers ? { json: answers[name] } : { path: fileURLToPath(new URL(name, SOURCES)) })
  })
  await page.goto(browser.origin)
  return page
}

async function firstColumn(page, table) {
  const cells = page.locator(`${table} tbody tr > :first-child`)
  await cells.first().waitFor()
  return cells.allTextContents()
}

test('two hubs with the same sites lie apart', () => {
  for (const sites of [5, 14, 30]) {
    const spokes = Array.from({ length: sites }, (_, n) => [[n + 2, 0], [n + 2, 1]]).flat()
    for (const edges of [spokes, [...spokes, [0, 1]]]) {
      const [first, second] = layout(sites + 2, edges, 600, 400)
      const distance = Math.hypot(first.x - second.x, first.y - second.y)
      assert.ok(distance > 60, `${distance} pixels with ${sites} sites and ${edges.length} links`)
    }
  }
})

test('shop-10 comes after shop-9', async t => {
  const shops = ['shop-10', 'shop-9']
  const page = await open(t, {
    network: { id: 'hub', daemons: ['hub', ...shops].map(name => daemon(name)), links: shops.map(name => link(name, 'hub')) },
    devices: { id: null, devices: shops.map(device) },
    tickets: { tickets: [] },
  })
  assert.deepEqual(await firstColumn(page, '#daemons'), ['hub', 'shop-9', 'shop-10'])
  assert.deepEqual(await firstColumn(page, '#links'), ['shop-9 → hub', 'shop-10 → hub'])
  await page.getByRole('link', { name: 'Devices' }).click()
  assert.deepEqual(await firstColumn(page, '#device-table'), ['shop-9', 'shop-10'])
})

test('the members are listed, and a missing one or a star is a problem', async t => {
  const member = (name, state, release) => ({ id: name, name, replica: name, address: '', state, release, last_seen_ms: Date.now() - 600_000 })
  const members = [member('shop-10', 'missing', '0.6.0'), member('shop-9', 'connected', ''), member('hub', 'connected', '0.6.0')]
  const page = await open(t, { network: { id: 'hub', daemons: [daemon('hub')], links: [], members, mesh_problems: ['only <hub> can be dialed'] } })
  assert.deepEqual(await firstColumn(page, '#members'), ['hub', 'shop-9', 'shop-10'])
  assert.deepEqual((await page.locator('#members tbody tr').last().locator('td').allTextContents()).slice(1, 4), ['missing', '10 min ago', '0.6.0'])
  assert.deepEqual(await page.locator('#problems li').allTextContents(), ['shop-10 is missing.', 'The mesh may not heal: only <hub> can be dialed.'])
})

test('the charts of an idle site go on between its reports', () => {
  const rates = new Rates()
  const second = { uptime_ms: 30_000, bytes_out: 600 }
  rates.record({ daemons: [daemon('shop')], links: [] }, 0)
  rates.record({ daemons: [daemon('shop', second)], links: [] }, 30_000)
  rates.record({ daemons: [daemon('shop', { ...second, age_ms: 29_000 })], links: [link('shop', 'hub', 2000)] }, 59_000)
  assert.deepEqual(rates.of('shop').at(-1), { time: 59_000, events: 0, received: 0, sent: 20, lag: 2000 })
})

test('the charts of a site stop when it is unreachable, or has stopped reporting', () => {
  const rates = new Rates()
  rates.record({ daemons: [daemon('shop')], links: [] }, 0)
  rates.record({ daemons: [daemon('shop', { age_ms: 1000 }, false)], links: [] }, 1000)
  rates.record({ daemons: [daemon('shop', { age_ms: 100_000 })], links: [] }, 100_000)
  assert.deepEqual(rates.of('shop'), [])
})
