// The backend of --auth-url could not see the query of a client's URL, and so could not turn outdated editors away.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { describe, test } from 'node:test'
import { Backend } from './support/backend.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { until, when } from './support/wait.mjs'
import { hocuspocus, Socket, synced, yWebsocket } from './support/yjs.mjs'

const allow = (_, response) => response.end(JSON.stringify({ sub: 'ada', write: ['yjs/*', 'automerge:*'] }))

/** A daemon that asks `handle`. `requests` collects the headers of its questions. */
async function start(t, handle = allow) {
  const requests = []
  const server = createServer((request, response) => {
    requests.push(request.headers)
    handle(request, response)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => server.close().closeAllConnections())
  return { daemon: await Daemon.start(t, '--auth-url', `http://127.0.0.1:${server.address().port}/`), requests }
}

const withQuery = (t, daemon, query, options) => hocuspocus(t, daemon, 'page', { url: `${daemon.url}/hocuspocus?${query}`, ...options })

describe('the query of a client', { concurrency: 3 }, () => {
  test('reaches the backend from every kind of socket, without the access token', async t => {
    const { daemon, requests } = await start(t)
    await synced(withQuery(t, daemon, 'v=hocuspocus&access_token=unused', { token: 'secret' }))
    await synced(yWebsocket(t, daemon, 'page', { params: { v: 'a&b é', access_token: 'secret' } }))
    for (const path of ['automerge-repo', 'sync']) {
      const socket = new Socket(`${daemon.url}/${path}?access_token=secret&v=${path}&flag`, { headers: { 'sync-query': 'forged' } })
      await once(socket, 'open')
      socket.close()
    }
    assert.deepEqual(requests.map(headers => headers['sync-query']), ['v=hocuspocus', 'v=a%26b%20%C3%A9', 'v=automerge-repo&flag', 'v=sync&flag'])
    for (const headers of requests) assert.equal(headers.authorization, 'Bearer secret')
  })

  test('has none of the parameters of an HTTP route, which therefore share an answer', async t => {
    const { daemon, requests } = await start(t)
    const backend = new Backend(daemon, 'secret')
    for (let n = 0; n < 20; n++) await backend.request('GET', `doc/yjs/page?wait=${n}`, { 'sync-query': 'forged' })
    assert.ok(requests.length < 10)
    for (const headers of requests) assert.equal(headers['sync-query'], undefined)
    await backend.request('GET', 'doc/yjs/page?view=rich&_version=2')
    assert.equal(requests.at(-1)['sync-query'], '_version=2')
  })

  test("decides between editors with the same token, as in the manual's example", async t => {
    const manual = readFileSync(new URL('../../../docs/clients/production.md', import.meta.url), 'utf8')
    const [code] = /^function syncAuth.*?^}/ms.exec(manual)
    const { daemon } = await start(t, new Function('userOf', `return ${code}`)(() => 'ada'))
    for (const query of ['editorVersion=2', 'editorVersion=3']) {
      const { provider } = await synced(withQuery(t, daemon, query, { token: 'secret' }))
      assert.equal(provider.authorizedScope, 'read-write', query)
    }
    for (const query of ['editorVersion=1', '']) {
      await when('the old editor is refused', onAuthenticationFailed => withQuery(t, daemon, query, { token: 'secret', onAuthenticationFailed }))
    }
  })

  test("can hold a token of the app's own, which is not logged", async t => {
    const { daemon, requests } = await start(t, (request, response) => {
      if (request.headers['sync-query'] === 'auth=hunter2') allow(request, response)
      else response.writeHead(401).end()
    })
    await synced(yWebsocket(t, daemon, 'page', { params: { auth: 'hunter2' } }))
    await synced(withQuery(t, daemon, 'auth=hunter2'))
    for (const query of ['auth=hunter3', 'access_token=']) {
      await when('the client is refused', onAuthenticationFailed => withQuery(t, daemon, query, { onAuthenticationFailed }))
    }
    assert.deepEqual([...new Set(requests.map(headers => headers['sync-query']))], ['auth=hunter2', 'auth=hunter3'])
    await until('the refusal is logged', () => daemon.log.includes('refused a client'))
    assert.doesNotMatch(daemon.log, /hunter/)
  })

  test('loses its long parameters if the backend refuses the header', async t => {
    const { daemon, requests } = await start(t)
    await synced(withQuery(t, daemon, `avatar=${'x'.repeat(10_000)}&v=2`, { token: 'x'.repeat(8000) }))
    assert.deepEqual(requests.map(headers => headers['sync-query']), ['v=2'])
  })
})
