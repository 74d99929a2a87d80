// The built site in Chromium.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test, type TestContext } from 'node:test'

import sirv from 'sirv'

import { launch } from '../../js/tests/support/browser.mjs'

/** Opens the front page. The test fails on an uncaught error, a missing file, or a request to another host. */
async function openSite(t: TestContext, width = 1280) {
  const server = createServer(sirv(process.env.SITE ?? '../target/site', { dev: true }))
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  const origin = `http://127.0.0.1:${String((server.address() as AddressInfo).port)}/`
  const browser = await launch()
  const problems: string[] = []
  t.after(async () => {
    await browser.close()
    server.close()
    assert.deepEqual(problems, [])
  })
  const page = await browser.newPage({ viewport: { width, height: 800 } })
  page.on('pageerror', (error) => problems.push(error.message))
  page.on('response', (response) => response.status() >= 400 && problems.push(response.url()))
  await page.route(
    (url) => !url.href.startsWith(origin),
    async (route) => {
      problems.push(route.request().url())
      await route.abort()
    },
  )
  await page.goto(origin)
  return page
}

for (const width of [1280, 375]) {
  await test(`the editors differ while the link is cut, and then converge, at ${String(width)} pixels`, async (t) => {
    const page = await openSite(t, width)
    const editor = (name: string) => page.getByRole('textbox', { name })
    const text = async (name: string) => (await editor(name).locator('.cm-line').allTextContents()).join('\n')
    const type = async (name: string, place: string, words: string) => {
      await editor(name).press(place)
      await page.keyboard.type(words)
    }

    await type('Alice', 'Control+End', ' and pears')
    await editor('Bob').getByText('and pears').waitFor()
    const shared = await text('Bob')

    await page.getByRole('switch').uncheck()
    // These keys are also shortcuts of mdBook.
    await type('Alice', 'Control+Home', 'Yes/no? ')
    await editor('Alice').press('ArrowRight')
    await page.locator('#demo header').first().click()
    await page.keyboard.press('ArrowRight')
    await type('Bob', 'Control+End', '\n- salt')
    await page.getByText('Cut: the texts differ.').waitFor()
    assert.deepEqual([await text('Alice'), await text('Bob')], [`Yes/no? ${shared}`, `${shared}\n- salt`])

    await page.getByRole('switch').check()
    await page.getByText('Connected: the texts are the same.').waitFor()
    for (const name of ['Alice', 'Bob']) assert.equal(await text(name), `Yes/no? ${shared}\n- salt`)
    assert.ok(
      await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
      'the page is too wide',
    )
  })
}

await test('the search finds a page', async (t) => {
  const page = await openSite(t)
  await page.getByRole('button', { name: /search/i }).click()
  await page.getByRole('searchbox').pressSequentially('webhooks')
  await page.locator('#mdbook-searchresults a[href^="backend/webhooks.html"]').first().click()
  await page
    .getByRole('main')
    .getByRole('heading', { level: 1, name: /webhooks/i })
    .waitFor()
})

for (const [name, file] of [
  ['stopCapturing', 'apps/javascript/documents.html'],
  ['presence.subscribe', 'apps/javascript/sync.html'],
  ['sync_daemon_authors_held_back', 'reference/metrics.html'],
] as const) {
  await test(`the search finds ${name}`, async (t) => {
    const page = await openSite(t)
    await page.getByRole('button', { name: /search/i }).click()
    await page.getByRole('searchbox').pressSequentially(name)
    await page.locator(`#mdbook-searchresults a[href^="${file}"]`).first().waitFor()
  })
}
