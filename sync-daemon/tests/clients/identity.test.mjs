// Identity providers, the app's backend and revocations, with real clients. Tokens are signed with Node's own cryptography.
import assert from 'node:assert/strict'
import { constants, createHmac, generateKeyPairSync, sign } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { Repo } from '@automerge/automerge-repo'
import { WebSocketClientAdapter } from '@automerge/automerge-repo-network-websocket'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, Socket, synced, yWebsocket } from './support/yjs.mjs'

const SECRET = 'the-signing-key-of-the-identity-tests-0123456789'
const now = () => Math.floor(Date.now() / 1000)
const LATER = now() + 3600
const unsigned = (header, claims) => [header, claims].map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')

function hs256(claims, secret = SECRET, header = {}) {
  const text = unsigned({ alg: 'HS256', ...header }, claims)
  return `${text}.${createHmac('sha256', secret).update(text).digest('base64url')}`
}

/** A key of a provider: its entry in the key set, and a function that signs tokens. */
function providerKey(alg, kid = alg) {
  const kinds = { RS: ['rsa', { modulusLength: 2048 }], PS: ['rsa', { modulusLength: 2048 }], ES: ['ec', { namedCurve: `P-${alg.slice(2)}` }], Ed: ['ed25519'] }
  const { publicKey, privateKey } = generateKeyPairSync(...kinds[alg.slice(0, 2)])
  return {
    publicKey,
    jwk: { ...publicKey.export({ format: 'jwk' }), kid },
    sign(claims, header = {}) {
      const text = unsigned({ alg, kid, ...header }, { exp: LATER, ...claims })
      const padding = alg.startsWith('PS') ? { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST } : {}
      const signature = sign(alg.startsWith('Ed') ? null : `sha${alg.slice(2)}`, Buffer.from(text), { key: privateKey, dsaEncoding: 'ieee-p1363', ...padding })
      return `${text}.${signature.toString('base64url')}`
    },
  }
}

const keySet = (...keys) => JSON.stringify({ keys: keys.map(key => key.jwk ?? key) })

function file(t, content) {
  const dir = mkdtempSync(join(tmpdir(), 'identity-'))
  defer(t, () => rmSync(dir, { recursive: true }))
  writeFileSync(join(dir, 'file'), content)
  return join(dir, 'file')
}

/** An HTTP server that records requests. `answer` returns a status and a body, or nothing to leave the request waiting. */
async function serve(t, answer) {
  const service = { answer, requests: [] }
  const server = createServer((request, response) => {
    service.requests.push(request.headers)
    const [status, body] = service.answer(request.headers) ?? []
    if (status) response.writeHead(status).end(typeof body === 'string' ? body : JSON.stringify(body))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => server.close().closeAllConnections())
  service.url = `http://127.0.0.1:${server.address().port}/path?secret=hunter2`
  return service
}

async function get(daemon, path, token, headers = {}) {
  if (token) headers = { ...headers, authorization: `Bearer ${token}` }
  const response = await fetch(`http://127.0.0.1:${daemon.port}${path}`, { headers })
  const isProblem = response.headers.get('content-type') === 'application/problem+json'
  return { status: response.status, text: isProblem ? (await response.json()).detail : await response.text(), headers: response.headers }
}

/** The status for a document that does not exist: 404 if the token may read it, 421 if it may not, and 401 if it is refused. */
const statusOf = async (daemon, token, doc = 'a') => (await get(daemon, `/v1/doc/${encodeURIComponent(doc)}`, token)).status

/** A client of each kind that has connected with the token. `drops` says for each whether it has lost its connection since. */
async function connectAll(t, daemon, token) {
  const adapter = new WebSocketClientAdapter(`${daemon.url}/automerge-repo?access_token=${token}`, 600_000)
  adapter.onError = () => {}
  const repo = new Repo({ network: [adapter] })
  defer(t, () => adapter.disconnect())
  const [plain, multiplexed] = await Promise.all([
    synced(yWebsocket(t, daemon, 'room', { params: { access_token: token } })),
    synced(hocuspocus(t, daemon, 'room', { token })),
    until('the repo has a peer', () => repo.peers.length > 0),
  ])
  const drops = [false, false, false]
  plain.provider.on('connection-close', () => { drops[0] = true })
  multiplexed.provider.on('disconnect', () => { drops[1] = true })
  adapter.on('peer-disconnected', () => { drops[2] = true })
  return { plain, multiplexed, repo, drops }
}

describe('identity', { concurrency: true }, () => {
  test('tokens of a provider are checked', async t => {
    const keys = ['RS256', 'ES256', 'EdDSA', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES384', 'Ed25519'].map(alg => providerKey(alg))
    const [rsa, ec] = keys
    const encryption = providerKey('ES256', 'encryption')
    const padded = { ...rsa.jwk, kid: 'java', n: Buffer.concat([Buffer.of(0), Buffer.from(rsa.jwk.n, 'base64url')]).toString('base64url') }
    const others = [{ ...encryption.jwk, use: 'enc' }, { kty: 'oct', kid: 'oct', k: 'c2VjcmV0' }, { kty: 'AKP', alg: 'ML-DSA-44' }, 7]
    const set = file(t, Buffer.from(`\ufeff${keySet(...others, ...keys, padded)}\r\n`, 'utf16le'))
    const daemon = await Daemon.start(t, '--jwks', set, '--issuer', 'https://id.example/', '--audience', 'sync', '--clock-leeway', '10m',
      '--keys', file(t, SECRET), '--grant-write', 'notes/{sub}/*', '--grant-read', 'home/{sub}')
    assert.match(await until('the banner is complete', () => /access {2,}(.*)\n/.exec(daemon.log)?.[1]), /access-token.*identity provider/)
    const good = { iss: 'https://id.example/', aud: ['other', 'sync'], sub: 'ada', exp: now() + 3600.5, read: ['a'] }
    for (const key of keys) {
      assert.equal(await statusOf(daemon, key.sign(good)), 404)
      assert.equal(await statusOf(daemon, key.sign(good, { kid: undefined })), 404)
    }
    for (const token of [
      rsa.sign(good, { kid: 'java' }), ec.sign({ ...good, exp: now() - 60 }), ec.sign({ ...good, nbf: now() + 60 }),
      ec.sign({ ...good, read: 'a' }), hs256({ read: ['a'] }, SECRET, { kid: 7 }), hs256({ read: ['a'], exp: now() - 60, sync_admin: 'no' }),
    ]) assert.equal(await statusOf(daemon, token), 404)
    for (const [token, reason] of [
      [ec.sign({ ...good, exp: now() - 700 }), /expired/],
      [ec.sign({ ...good, nbf: now() + 700 }), /not valid yet/],
      [ec.sign({ ...good, exp: null }), /not a number/],
      [ec.sign({ ...good, exp: undefined }), /no exp claim/],
      [ec.sign({ ...good, iss: 'https://id.example' }), /iss claim is "https:\/\/id.example",/],
      [ec.sign({ ...good, iss: undefined }), /iss claim is missing/],
      [ec.sign({ ...good, aud: 'other' }), /aud claim is "other"/],
      [ec.sign({ ...good, aud: undefined }), /aud claim is missing/],
      [ec.sign(good, { typ: 'logout+jwt' }), /not an access token/],
      [ec.sign(good, { typ: 'application/SecEvent+JWT' }), /not an access token/],
      [ec.sign({ ...good, events: { 'http://schemas.openid.net/event/backchannel-logout': {} } }), /not an access token/],
      [hs256({ read: ['a'] }, SECRET, { typ: 'logout+jwt' }), /not an access token/],
      [ec.sign({ ...good, read: [7] }), /invalid claims/],
      [ec.sign(good, { crit: ['x'], x: 1 }), /not signed/],
      [ec.sign(good, { kid: 'RS256' }), /not signed/],
      [providerKey('ES256').sign(good), /not signed/],
      [`${unsigned({ alg: 'none', kid: 'RS256' }, good)}.`, /alg is "none"/],
      [hs256(good, rsa.publicKey.export({ type: 'spki', format: 'pem' }), { kid: 'RS256' }), /not signed/],
      [hs256(good, 'secret', { kid: 'oct' }), /not signed/],
    ]) {
      const { status, text } = await get(daemon, '/v1/doc/a', token)
      assert.equal(status, 401)
      assert.match(text, reason)
    }
    await until('the key for encryption is refused for good', async () => await statusOf(daemon, encryption.sign(good)) === 401)
    for (const [sub, doc, status] of [
      ['auth0|7', 'notes/auth0|7/a', 404], ['ada', 'notes/adam/a', 421], ['ada', 'home/ada', 404], ['*', 'home/ada', 421],
      ['ada/x', 'notes/ada/x/a', 421], ['ada/x', 'notes/ada%2Fx/a', 404], ['ada%2Fx', 'notes/ada%2Fx/a', 421],
      ['', 'home/ada', 421], [undefined, 'notes/{sub}/a', 421],
    ]) assert.equal(await statusOf(daemon, ec.sign({ ...good, sub }), doc), status, `${sub} in ${doc}`)
    const boss = ec.sign({ ...good, admin: true, metrics: true, daemon: true })
    for (const path of ['/v1/revocations', '/metrics']) assert.equal((await get(daemon, path, boss)).status, 403)
  })

  test('issuers are found by their configuration, and their users are kept apart', async t => {
    const [first, second] = await Promise.all([providerKey('ES256'), providerKey('ES256')].map(async key => {
      const set = await serve(t, () => [200, keySet(key)])
      const configuration = await serve(t, () => [200, { issuer: iss, jwks_uri: set.url }])
      const iss = `${new URL(configuration.url).origin}/`
      return { iss, configuration, sign: claims => key.sign({ iss, aud: 'web', azp: 'app', sub: 'ada', ...claims }) }
    }))
    const daemon = await Daemon.start(t, '--issuer', first.iss, '--issuer', second.iss, '--audience', 'web', '--audience', 'mobile',
      '--require-claim', 'azp=app', '--require-claim', 'azp = cli', '--grant-write', 'home/{sub}')
    const secondHome = `home/${second.iss.replaceAll('/', '%2F')}|ada`
    for (const [token, doc, status] of [
      [first.sign(), 'home/ada', 404], [first.sign({ aud: 'mobile', azp: 'cli' }), 'home/ada', 404], [first.sign(), secondHome, 421],
      [second.sign(), secondHome, 404], [second.sign(), 'home/ada', 421],
      [second.sign({ iss: first.iss }), 'home/ada', 401], [first.sign({ sub: `${second.iss}|ada` }), secondHome, 401],
    ]) assert.equal(await statusOf(daemon, token, doc), status)
    assert.match((await get(daemon, '/v1/doc/a', first.sign({ azp: 'other' }))).text, /azp claim is "other"/)
    assert.match((await get(daemon, '/v1/doc/a', first.sign({ azp: undefined }))).text, /azp claim is missing/)

    second.configuration.answer = () => [502, '']
    await daemon.restart('SIGTERM')
    assert.equal(await statusOf(daemon, second.sign(), secondHome), 404, 'the keys of each issuer are kept')
    const misspelled = await Daemon.start(t, '--issuer', first.iss.slice(0, -1))
    await until('the log has the right issuer', () => misspelled.log.includes(`${first.iss}\\"; --issuer must be exactly that`))
  })

  test('a token with a key that may be new gets a retry', async t => {
    const [old, added] = [providerKey('ES256', 'old'), providerKey('ES256', 'added')]
    const provider = await serve(t, () => [200, keySet(old)])
    const daemon = await Daemon.start(t, '--jwks', provider.url, '--grant-read', '*')
    await statusOf(daemon, old.sign({}, { kid: 'retired' }))
    provider.answer = () => [200, keySet(old, added)]
    const status = await until('the daemon has decided', async () => {
      const status = await statusOf(daemon, added.sign({}))
      return status !== 503 && status
    }, 200)
    assert.equal(status, 404)
  })

  test('--claims says where the claims are', async t => {
    const key = providerKey('EdDSA')
    const own = { read: ['a'], admin: true }
    await Promise.all([
      ['app_metadata.sync', { app_metadata: { sync: own } }],
      ['https://app.example/sync', { 'https://app.example/sync': own }],
      ['https://app.example/', { 'https://app.example/read': ['a'], 'https://app.example/admin': true }],
    ].map(async ([location, claims]) => {
      const daemon = await Daemon.start(t, '--jwks', file(t, keySet(key)), '--claims', location)
      for (const [token, statuses] of [[key.sign(claims), [404, 200]], [key.sign(own), [421, 403]]]) {
        assert.deepEqual([await statusOf(daemon, token), (await get(daemon, '/v1/revocations', token)).status], statuses)
      }
      assert.match((await get(daemon, '/v1/doc/a', key.sign({ ...claims, aud: 'x' }))).text, /without --audience/)
    }))
  })

  test('a rotation of keys ends only the connections of the removed key', async t => {
    const [old, kept, added] = [providerKey('RS256'), providerKey('ES256'), providerKey('EdDSA')]
    const provider = await serve(t, () => [200, keySet(old, kept)])
    const daemon = await Daemon.start(t, '--jwks', provider.url, '--grant-write', '*')
    const [ada, bob] = await Promise.all([connectAll(t, daemon, old.sign({ sub: 'ada' })), connectAll(t, daemon, kept.sign({ sub: 'bob' }))])
    ada.plain.doc.getText('t').insert(0, 'hello')
    await until('the edit arrives', () => bob.multiplexed.doc.getText('t').toString() === 'hello')
    const handle = ada.repo.create({ n: 1 })
    await until('the document is stored', async () => await statusOf(daemon, kept.sign({}), handle.url) === 200)

    const before = provider.requests.length
    await Promise.all(Array.from({ length: 50 }, (_, n) => statusOf(daemon, added.sign({}, { kid: `${n}` }))))
    assert.ok(provider.requests.length - before < 10, 'unknown keys do not each cause a request')
    provider.answer = () => [200, keySet(kept, added)]
    const token = added.sign({ sub: 'cy' })
    await Promise.all([synced(yWebsocket(t, daemon, 'room', { params: { access_token: token } })), synced(hocuspocus(t, daemon, 'room', { token }))])
    await until('the clients of the old key are disconnected', () => ada.drops.every(Boolean))
    assert.deepEqual(bob.drops, [false, false, false])
  })

  test('a daemon starts while its provider is down, and keeps the last keys', async t => {
    const key = providerKey('ES256')
    const token = key.sign({ read: ['*'] })
    const provider = await serve(t, () => [502, ''])
    const daemon = await Daemon.start(t, '--jwks', provider.url)
    assert.equal(await statusOf(daemon, token), 503)
    const client = hocuspocus(t, daemon, 'room', { token })
    provider.answer = () => [200, keySet(key)]
    await synced(client)
    provider.answer = () => [200, '<html>']
    await daemon.restart('SIGTERM')
    assert.equal(await statusOf(daemon, token), 404)
    assert.equal(await statusOf(daemon, key.sign({}, { kid: 'new' })), 503)
    assert.equal(await statusOf(daemon, token), 404)
    assert.doesNotMatch(daemon.log, /hunter2/)
  })

  test('a key set in a file is reloaded', async t => {
    const [old, added] = [providerKey('EdDSA', 'same'), providerKey('EdDSA', 'same')]
    const set = file(t, keySet(old))
    const daemon = await Daemon.start(t, '--jwks', set, '--grant-read', '*')
    writeFileSync(set, '{"keys": [')
    await until('the error is logged', () => daemon.log.includes('cannot load the key set'))
    assert.equal(await statusOf(daemon, old.sign({})), 404)
    writeFileSync(set, keySet(added))
    await until('the new key is used', async () => await statusOf(daemon, added.sign({})) === 404)
    assert.equal(await statusOf(daemon, old.sign({})), 401)
  })

  test('the backend decides from a token or from cookies', async t => {
    const backend = await serve(t, ({ authorization, cookie }) => {
      if (authorization === 'Bearer ada') return [200, { sub: 'ada', write: ['*'] }]
      if (authorization === 'Bearer late') return [200, { write: ['*'], exp: now() - 1 }]
      return cookie === 'session=bob' ? [200, { sub: 'bob', read: ['yjs/*'] }] : [401, '']
    })
    const daemon = await Daemon.start(t, '--auth-url', backend.url, '--keys', file(t, SECRET))
    assert.equal((await get(daemon, '/healthz', 'ada', { cookie: 'session=bob' })).status, 200)
    assert.equal(await statusOf(daemon), 401)
    assert.equal(await statusOf(daemon, hs256({ read: ['a'] })), 404)
    assert.equal(await statusOf(daemon, hs256({ read: ['a'], exp: 1 })), 401)
    assert.equal(backend.requests.length, 0)
    assert.deepEqual(await Promise.all(Array.from({ length: 20 }, () => statusOf(daemon, 'ada'))), Array(20).fill(404))
    assert.ok(backend.requests.length < 10, 'decisions are remembered')
    assert.deepEqual([await statusOf(daemon, 'eve'), await statusOf(daemon, 'late')], [401, 401])

    const ada = await connectAll(t, daemon, 'ada')
    ada.multiplexed.doc.getText('t').insert(0, 'hello')
    class Browser extends Socket {
      constructor(url, protocols) { super(url, protocols, { headers: { cookie: 'session=bob' } }) }
    }
    const readers = [yWebsocket, hocuspocus].map(connect => connect(t, daemon, 'room', { WebSocketPolyfill: Browser }))
    await until('the edit arrives', () => readers.every(({ doc }) => doc.getText('t').toString() === 'hello'))
    assert.equal(readers[1].provider.authorizedScope, 'readonly')

    for (const what of [['--user', 'bob'], ['--token', 'ada']]) await daemon.command('revoke', '--access-token', hs256({ sync_admin: true }), ...what)
    assert.equal(await statusOf(daemon, 'ada'), 401)
    assert.equal((await get(daemon, '/v1/doc/yjs/room', undefined, { cookie: 'session=bob' })).status, 401)
  })

  test('an answer for a prefix is used for its other documents, but not for other actions', async t => {
    const backend = await serve(t, headers => headers['sync-action'] === 'delete' ? [403, ''] : [200, { sub: 'ada', [headers['sync-action'] === 'identify' ? 'read' : 'write']: ['a/*'] }])
    const daemon = await Daemon.start(t, '--auth-url', backend.url)
    for (let n = 0; n < 20; n++) assert.equal(await statusOf(daemon, 'ada', `a/é${n}`), 404)
    assert.ok(backend.requests.length < 10)
    assert.deepEqual([backend.requests[0]['sync-action'], backend.requests[0]['sync-document']], ['read', 'a/%C3%A90'])
    assert.equal((await fetch(`http://127.0.0.1:${daemon.port}/v1/doc/a/1`, { method: 'DELETE', headers: { authorization: 'Bearer ada' } })).status, 403)
  })

  test('without a decision from the backend, clients are refused and try again', async t => {
    const answers = {
      silent: undefined, error: [500, { write: ['*'] }], redirect: [302, ''], page: [200, '<html>'], empty: [200, ''], list: [200, []],
      profile: [200, { name: 'ada' }], type: [200, { write: '*' }], time: [200, { write: ['*'], exp: null }],
      huge: [200, { write: ['*'], padding: 'x'.repeat(2 << 20) }],
    }
    const backend = await serve(t, ({ authorization }) => answers[authorization.slice('Bearer '.length)])
    const daemon = await Daemon.start(t, '--auth-url', backend.url)
    const clients = [yWebsocket(t, daemon, 'room', { params: { access_token: 'error' } }), hocuspocus(t, daemon, 'room', { token: 'error' })]
    await Promise.all(Object.keys(answers).map(async token => {
      const { status, headers } = await get(daemon, '/v1/doc/a', token)
      assert.deepEqual([status, headers.has('retry-after')], [503, true], token)
    }))
    assert.ok(clients.every(client => !client.provider.synced))
    answers.error = [200, { write: ['*'] }]
    await Promise.all(clients.map(synced))
    assert.doesNotMatch(daemon.log, /hunter2/)
  })

  test('a revocation ends idle connections of every kind on another daemon', async t => {
    const key = providerKey('ES256')
    const flags = ['--keys', file(t, SECRET), '--jwks', file(t, keySet(key)), '--grant-write', '*']
    const hub = await Daemon.start(t, ...flags)
    const edge = await Daemon.start(t, ...flags, '--peer', hub.url, '--access-token', hs256({ daemon: true, write: ['*'] }))
    const [stolen, fresh] = [key.sign({ sub: 'bob', iat: 1 }), key.sign({ sub: 'bob', iat: 2 })]
    const [ada, thief, bob] = await Promise.all([key.sign({ sub: 'ada' }), stolen, fresh].map(token => connectAll(t, hub, token)))
    for (const what of [['--user', 'ada'], ['--token', `Bearer ${stolen}`]]) await edge.command('revoke', '--access-token', hs256({ sync_admin: true }), ...what)
    await until('the revoked clients are disconnected', () => [...ada.drops, ...thief.drops].every(Boolean))
    assert.deepEqual(bob.drops, [false, false, false])
    // ECDSA signs the same claims differently each time.
    assert.match((await get(hub, '/v1/doc/a', key.sign({ sub: 'bob', iat: 1 }))).text, /revoked/)
  })
})
