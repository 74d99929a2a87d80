// Compares the generated pages in docs/reference with the daemon and with the sources in native/.
// `npm run reference` writes them instead.

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test, type TestContext } from 'node:test'

import { startDaemon, startFleetMember, startFullDaemon } from '../reference/daemon.ts'
import { flagsPage } from '../reference/flags.ts'
import { kotlinPage } from '../reference/kotlin.ts'
import { metricsPage } from '../reference/metrics.ts'
import { pythonPage } from '../reference/python.ts'
import { routesPage } from '../reference/routes.ts'
import { swiftPage } from '../reference/swift.ts'

const COMMAND = '`npm run reference` in site/'

const PAGES: Record<string, (t: TestContext) => string | Promise<string>> = {
  flags: flagsPage,
  kotlin: kotlinPage,
  async metrics(t) {
    const [daemon, member] = [await startFullDaemon(t), await startFleetMember(t)]
    return metricsPage(await daemon('/metrics'), await member('/metrics'))
  },
  python: pythonPage,
  async routes(t) {
    const daemon = await startDaemon(t, ['--in-memory'])
    return routesPage(await daemon('/v1/openapi.json'))
  },
  swift: swiftPage,
}

for (const [name, generate] of Object.entries(PAGES)) {
  const file = `docs/reference/${name}.md`
  await test(`${file} is up to date`, async (t) => {
    const page = `<!-- Generated from the code by ${COMMAND}. -->\n\n${await generate(t)}\n`
    if (process.env.UPDATE) writeFileSync(`../${file}`, page)
    assert.ok(readFileSync(`../${file}`, 'utf8') === page, `${file} is out of date: run ${COMMAND}`)
  })
}
