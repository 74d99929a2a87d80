// The slim entry point of browsers recovers from attempts that hang or fail.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { Doc, init, initFrom } from '../dist/slim.js'

const MODULE = readFileSync(new URL('../dist/generated/crdt.wasm', import.meta.url))
const EMPTY_MODULE = Uint8Array.of(0, 97, 115, 109, 1, 0, 0, 0)

test('each call of initFrom tries its own source, and a late download changes nothing', async t => {
  const early = assert.rejects(init(), /call `initFrom\(url\)` first/)
  await assert.rejects(initFrom(EMPTY_MODULE), /another WebAssembly module/)
  await early

  const server = createServer().listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const slow = initFrom(`http://127.0.0.1:${server.address().port}/crdt.wasm`)
  const [, response] = await once(server, 'request')
  const waiting = init()
  await initFrom(MODULE)
  await waiting
  const doc = Doc.from({ title: 'Trip' })

  response.end(MODULE)
  await slow
  assert.equal(doc.get('title'), 'Trip')
})
