// The manual's page for Next.js, built with each of its bundlers. It downloads Next.js, so only `.ci/full browsers` runs it.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { preview } from 'vite'
import { launch, newProfile } from '../support/browser.mjs'
import { defer } from '../support/index.mjs'
import { sampleOf } from '../support/manual.mjs'
import { Project } from './project.mjs'

process.env.NEXT_TELEMETRY_DISABLED = '1'
const project = new Project()
let browser

before(async () => {
  browser = await launch()
  await project.install()
  await project.download('next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1')
  project.write({
    'next.config.js': "export default { output: 'export' }",
    'app/layout.jsx': 'export default ({ children }) => <html><body>{children}</body></html>',
    'app/page.jsx': sampleOf('apps/javascript/loading.md', 'jsx'),
  })
})

after(async () => {
  await browser?.close()
  project.remove()
})

for (const bundler of ['turbopack', 'webpack']) {
  test(`Next.js with ${bundler} serves the module as a file`, async t => {
    await project.node('node_modules/next/dist/bin/next', 'build', `--${bundler}`)
    const server = await preview({ root: project.root, build: { outDir: 'out' }, preview: { host: '127.0.0.1', port: 0 } })
    defer(t, () => server.close())
    const profile = await newProfile(t, browser)
    const page = await profile.newPage()
    await page.goto(server.resolvedUrls.local[0])
    await page.getByText('0 likes').click()
    await page.getByText('1 likes').waitFor()

    const large = await page.evaluate(() => performance.getEntriesByType('resource').filter(file => file.decodedBodySize > 1e6).map(file => file.name))
    assert.equal(large.length, 1)
    assert.match(large[0], /\.wasm$/)
  })
}
