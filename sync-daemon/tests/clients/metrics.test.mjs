// Clients of Yjs and automerge-repo count in the status, the metrics and the list of clients.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectRepo } from './support/automerge.mjs'
import { Daemon, daemonWithKeys } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, synced, yWebsocket } from './support/yjs.mjs'

const get = (daemon, path, token) => fetch(`http://127.0.0.1:${daemon.port}${path}`, { headers: token ? { authorization: `Bearer ${token}` } : {} })

/** The value of each series, without the common prefix of their names. */
async function scrape(daemon, token) {
  const text = await (await get(daemon, '/metrics', token)).text()
  return Object.fromEntries([...text.matchAll(/^sync_daemon_(.+) (\S+)$/gm)].map(([, series, value]) => [series, Number(value)]))
}

/** Connects a client, and returns functions that edit a document and that disconnect. */
const yjs = connect => async (t, daemon) => {
  const client = await synced(connect(t, daemon, 'a-long-name-'.repeat(12)))
  return { edit: () => client.doc.getText('t').insert(0, 'a'), close: client.close }
}
const PROTOCOLS = {
  'y-websocket': yjs(yWebsocket),
  hocuspocus: yjs(hocuspocus),
  'automerge-repo': async (t, daemon) => {
    const { repo, adapter } = await connectRepo(t, daemon)
    return { edit: () => repo.create({ n: 1 }), close: () => adapter.close() }
  },
}
const TRAFFIC = [
  ...['bytes', 'deltas', 'control_frames'].flatMap(name => ['in', 'out'].map(way => `${name}_total{role="client",direction="${way}"}`)),
  'events_in_total{role="client"}',
]

for (const [protocol, connect] of Object.entries(PROTOCOLS)) {
  test(`${protocol} clients count everywhere, and their traffic stays when they leave`, async t => {
    const daemon = await Daemon.start(t)
    const clients = [await connect(t, daemon), await connect(t, daemon)]
    clients[0].edit()
    const before = await until('all traffic is counted', async () => {
      const values = await scrape(daemon)
      return TRAFFIC.every(series => values[series] > 0) && values
    })
    assert.equal(before['links{role="client"}'], 2)
    assert.equal(before[`clients{protocol="${protocol}"}`], 2)
    assert.equal(JSON.parse(await daemon.command('status', '--json')).clients[protocol], 2)
    assert.match(await daemon.command('status'), new RegExp(`2 clients \\(2 ${protocol}\\)`))
    const page = await (await get(daemon, '/v1/clients')).json()
    assert.equal(page.clients.length, 2)
    for (const client of page.clients) {
      assert.equal(client.protocol, protocol)
      assert.match(client.address, /^127\.0\.0\.1:\d+$/)
      assert.ok(client.bytes_in > 0 && client.bytes_out > 0 && client.since_ms <= Date.now())
    }

    for (const client of clients) client.close()
    await until('the clients have left', async () => (await scrape(daemon))['links{role="client"}'] === 0)
    const after = await scrape(daemon)
    for (const series of TRAFFIC) assert.ok(after[series] >= before[series], series)
  })
}

test('clients are listed with their subject, and refused ones are only counted as refusals', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const [token, operator] = [sub => sign({ sub, write: ['yjs/*'] }), sign({ read: ['*'] })]
  yWebsocket(t, daemon, 'doc')
  hocuspocus(t, daemon, 'doc', { token: 'wrong' })
  await synced(yWebsocket(t, daemon, 'doc', { params: { access_token: token('ada') } }))
  await synced(hocuspocus(t, daemon, 'doc', { token: token('bob') }))
  await until('both refusals are counted', async () => {
    const values = await scrape(daemon, operator)
    return values['refusals_total{cause="no_token"}'] > 0 && values['refusals_total{cause="bad_signature"}'] > 0
  })
  const { clients } = await (await get(daemon, '/v1/clients', operator)).json()
  assert.deepEqual(clients.map(client => [client.protocol, client.subject]), [['y-websocket', 'ada'], ['hocuspocus', 'bob']])
  assert.equal((await get(daemon, '/v1/clients', token('ada'))).status, 403)
})
