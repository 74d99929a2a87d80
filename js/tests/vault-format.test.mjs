// Decodes the frozen sample of a vault by docs/internals/vault-format.md alone, with other libraries than the product's.
// If this needs a fact that is not on that page, mend the page.
import assert from 'node:assert/strict'
import { createHash, createPrivateKey, createPublicKey, hkdfSync, verify } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { Chacha20Poly1305 } from '@hpke/chacha20poly1305'
import { CipherSuite, DhkemX25519HkdfSha256, HkdfSha256 } from '@hpke/core'
import { xchacha20poly1305 } from '@noble/ciphers/chacha.js'
import { mnemonicToEntropy } from '@scure/bip39'
import { wordlist } from '@scure/bip39/wordlists/english.js'
import { Doc } from '@sync-daemon/crdt'

// Bytes are hexadecimal strings throughout, so that `+` joins them and `===` compares them.
const hex = value => Buffer.from(value).toString('hex')
const raw = bytes => Buffer.from(bytes, 'hex')
const text = bytes => raw(bytes).toString()
const first = (length, bytes) => bytes.slice(0, 2 * length)

class Reader {
  constructor(bytes) { this.rest = bytes }
  take(length) {
    const taken = first(length, this.rest)
    assert.equal(taken.length, 2 * length, 'the bytes end early')
    this.rest = this.rest.slice(taken.length)
    return taken
  }
  byte() { return parseInt(this.take(1), 16) }
  bigNumber() {
    const byte = BigInt(this.byte())
    return byte < 128n ? byte : byte - 128n + 128n * this.bigNumber()
  }
  number() { return Number(this.bigNumber()) }
  sized() { return this.take(this.number()) }
  list(read) { return Array.from({ length: this.number() }, read) }
}

const hpke = new CipherSuite({ kem: new DhkemX25519HkdfSha256(), kdf: new HkdfSha256(), aead: new Chacha20Poly1305() })
const sha256 = bytes => createHash('sha256').update(raw(bytes)).digest('hex')
const label = purpose => hex(`crdt-vault/1/${purpose}\0`)
const derive = (secret, purpose, context = '') => hex(hkdfSync('sha256', raw(secret), '', raw(label(purpose) + context), 32))
const unseal = (key, nonce, bytes) => hex(xchacha20poly1305(raw(key), raw(nonce)).decrypt(raw(bytes)))
const decrypt = (key, bytes) => unseal(key, first(24, bytes), bytes.slice(48))
const messageOf = signed => signed.slice(0, -128)

function isSigned(signing, purpose, context, signed) {
  const key = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x: raw(signing).toString('base64url') } })
  return verify(null, raw(label(purpose) + context + messageOf(signed)), key, raw(signed.slice(-128)))
}

async function keysOf(seed) {
  const key = createPrivateKey({ format: 'der', type: 'pkcs8', key: raw('302e020100300506032b657004220420' + derive(seed, 'signing')) })
  const pair = await hpke.kem.deriveKeyPair(raw(derive(seed, 'exchange')))
  return { pair, signing: hex(Buffer.from(key.export({ format: 'jwk' }).x, 'base64url')), exchange: hex(await hpke.kem.serializePublicKey(pair.publicKey)) }
}

function padme(length) {
  if (length < 2) return length
  const exponent = Math.floor(Math.log2(length))
  const step = 2 ** (exponent - Math.floor(Math.log2(exponent)) - 1)
  return Math.ceil(length / step) * step
}

const linesOf = file => readFileSync(new URL(`../../crdt/vault/tests/vault/${file}`, import.meta.url), 'utf8').trim().split(/\r?\n/)
// In the second file, a laptop is recovered, scrubs the document, and then deletes it.
const lines = ['vault-1.txt', 'vault-1-deleted.txt'].flatMap(linesOf).map(line => line.split(' '))
const all = name => lines.filter(([word]) => word === name).map(([, ...values]) => values)
const one = name => all(name)[0].join(' ')

const RECORDS = [
  r => ({ kind: 'genesis', signing: r.take(32), exchange: r.take(32), commitment: r.take(32) }),
  r => ({ kind: 'invite', signing: r.take(32), role: ['device', 'reader', 'writer'][r.byte()], expiry: r.bigNumber(), epoch: r.take(32), name: r.sized() }),
  r => ({ kind: 'request', signing: r.take(32), exchange: r.take(32) }),
  r => ({ kind: 'admit', target: r.take(32) }),
  r => ({ kind: 'remove', target: r.take(32) }),
  r => ({ kind: 'epoch', commitment: r.take(32), wraps: r.list(() => r.take(80)), links: r.sized() }),
]
const records = all('record').map(([key, bytes]) => {
  const r = new Reader(messageOf(bytes))
  return { key, bytes, id: sha256(bytes), format: r.byte(), signer: r.take(32), parents: r.list(() => r.take(32)), ...RECORDS[r.byte()](r), rest: r.rest }
})
const byId = id => records.find(record => record.id === id)
const ofKind = (kind, among = records) => among.filter(record => record.kind === kind)
const pastOf = record => [...new Set(record.parents.map(byId).flatMap(parent => [parent, ...pastOf(parent)]))]
const [genesis] = ofKind('genesis')
const epochs = [genesis, ...ofKind('epoch')]
const vaultId = first(16, genesis.id)

// The first invite of a device's member, or the genesis for the owner.
function memberOf(device) {
  if (device === genesis) return genesis
  const invite = byId(device.signer)
  return invite.role === 'device' ? memberOf(byId(invite.signer)) : invite
}

// The sample has no concurrent records, so every one of them counts.
function presentAfter(past) {
  const removed = ofKind('remove', past).map(remove => remove.target)
  const admitted = ofKind('admit', past).map(admit => byId(admit.target))
  const present = admitted.filter(device => ![device.id, device.signer, memberOf(device).id].some(id => removed.includes(id)))
  return [genesis, ...present].sort((a, b) => a.id < b.id ? -1 : 1)
}
const recipientsOf = epoch => presentAfter(pastOf(epoch))

function checked(id, key) {
  assert.equal(derive(key, 'commitment'), byId(id).commitment)
  return [id, key]
}

async function unwrap(epoch, device, position = recipientsOf(epoch).indexOf(byId(device.id))) {
  const [wrap, info] = [new Reader(epoch.wraps[position]), raw(label('wrap') + epoch.commitment + device.id)]
  return checked(epoch.id, hex(await hpke.open({ recipientKey: device.pair, enc: raw(wrap.take(32)), info }, raw(wrap.rest))))
}

// The keys that are wrapped for a device and those that their links lead to, by the ids of their epochs.
async function epochKeysOf(device) {
  const own = ofKind('epoch').filter(epoch => recipientsOf(epoch).includes(byId(device.id)))
  const keys = new Map(await Promise.all(own.map(epoch => unwrap(epoch, device))))
  for (const [id, key] of keys) {
    const links = new Reader(id === genesis.id ? '' : decrypt(derive(key, 'links'), byId(id).links))
    while (links.rest) keys.set(...checked(links.take(32), links.take(32)))
  }
  return keys
}

async function savedDevice(bytes) {
  const r = new Reader(bytes)
  return { format: r.byte(), vault: r.take(16), ...await keysOf(r.take(32)), id: sha256(r.rest) }
}

const rootSeed = hex(mnemonicToEntropy(one('phrase'), wordlist))
const root = { id: genesis.id, ...await keysOf(rootSeed) }
const [eve, bob] = await Promise.all([one('device'), one('removed-device')].map(savedDevice))
const keys = await epochKeysOf(root)
const nameOf = invite => text(decrypt(derive(keys.get(invite.epoch), 'name'), invite.name))
const deviceName = device => device === genesis ? 'root' : nameOf(byId(device.signer))

const ENTRIES = [
  r => ({ kind: 'edit', events: r.number(), name: text(r.sized()), delta: r.sized() }),
  r => ({ ...ENTRIES[0](r), kind: 'snapshot', isScrubbed: r.rest !== '' && r.byte() === 1 }),
  r => ({ kind: 'deletion', writers: r.rest === '' ? [] : r.list(() => r.take(8)) }),
  r => ({ kind: 'presence', replica: r.take(16), count: r.number(), value: text(r.sized()) }),
]
function openEntry(bytes, held, carrier = one('carrier')) {
  const r = new Reader(messageOf(bytes))
  assert.equal(r.byte(), 1)
  const [kind, prefix, position] = [r.byte(), r.take(8), r.number()]
  const epoch = epochs.find(({ id }) => id.startsWith(prefix))
  const signer = recipientsOf(epoch)[position]
  assert.ok(isSigned(signer.signing, 'entry', epoch.id + carrier, bytes), 'the signature is wrong')
  assert.ok(held.has(epoch.id), 'the key is missing')
  const padded = decrypt(derive(held.get(epoch.id), 'entry', carrier), r.rest)
  const payload = new Reader(padded)
  const fields = ENTRIES[kind](payload)
  assert.match(payload.rest, /^0*$/)
  assert.equal(padded.length / 2, padme((padded.length - payload.rest.length) / 2))
  return { ...fields, epoch, signer, author: deviceName(signer) }
}
const entriesWith = held => all('entry').map(([key, bytes]) => ({ key, bytes, ...openEntry(bytes, held) })).sort((a, b) => a.events - b.events)
const replicaPrefix = device => hex([raw(device.id)[0] | 128]) + device.id.slice(2, 16)

test('the phrase gives the genesis, its key, and the ids of the vault and the carrier', () => {
  const key = derive(rootSeed, 'genesis')
  assert.deepEqual([genesis.signer, genesis.parents], ['00'.repeat(32), []])
  assert.deepEqual([genesis.signing, genesis.exchange, genesis.commitment], [root.signing, root.exchange, derive(key, 'commitment')])
  assert.deepEqual([eve.vault, bob.vault], [vaultId, vaultId])
  assert.equal(first(16, derive(key, 'carrier', hex(one('name')))), one('carrier'))
})

test('every record is stored under its id, and signed by a present device or its invite', () => {
  assert.equal(records.length, 20)
  for (const record of records) {
    assert.deepEqual([record.key, record.format, record.rest], [first(16, record.id), 1, ''])
    const [signer, past] = [record === genesis ? genesis : byId(record.signer), pastOf(record)]
    assert.ok(isSigned(signer.signing, 'record', '', record.bytes))
    assert.ok((record.kind === 'request' ? ofKind('invite', past) : presentAfter(past)).includes(signer))
    if (record.target) assert.ok(past.includes(byId(record.target)))
    if (record.kind !== 'request' && record.kind !== 'epoch') assert.equal(memberOf(signer), genesis)
  }
})

test('the records tell the members, their names and their roles', () => {
  const standing = device => !device ? 'invited' : presentAfter(records).includes(device) ? 'present' : 'removed'
  const members = ofKind('invite').map(invite => {
    const device = ofKind('request').find(request => request.signer === invite.id)
    return [nameOf(invite), device && memberOf(device) === genesis ? 'owner' : invite.role, standing(device)]
  })
  assert.deepEqual(members, [['Ada', 'owner', 'present'], ['Bob', 'writer', 'removed'], ['Eve', 'reader', 'present'], ['Dan', 'writer', 'invited'], ['Laptop', 'owner', 'present']])
})

test('a saved device has the keys of its request', () => {
  for (const [device, name] of [[eve, 'Eve'], [bob, 'Bob']]) {
    const request = byId(device.id)
    assert.deepEqual([device.format, device.signing, device.exchange, deviceName(request)], [1, request.signing, request.exchange, name])
  }
})

test('the phrase unwraps every key, and a late member reaches them through the links', async () => {
  const recipients = epochs.map(epoch => recipientsOf(epoch).map(deviceName).join(' '))
  assert.deepEqual(recipients, ['root', 'Ada root', 'Ada Bob root', 'Ada root', 'Ada Eve root', 'Laptop Ada Eve root'])
  for (const epoch of ofKind('epoch')) assert.equal(epoch.wraps.length, recipientsOf(epoch).length)
  assert.equal(keys.size, epochs.length)
  assert.deepEqual(await epochKeysOf(eve), keys)
})

test('the entries are signed by their authors, and give a reader the text', async () => {
  const [doc, entries] = [new Doc(), entriesWith(await epochKeysOf(eve))]
  assert.deepEqual(entries.map(({ kind, author, name, events }) => [kind, author, name, events]), [
    ['snapshot', 'Ada', one('name'), 4], ['edit', 'Bob', '', 8], ['edit', 'Ada', '', 13],
  ])
  for (const { key, bytes, signer, delta } of entries) {
    assert.equal(key, first(8, sha256(bytes)))
    const r = new Reader(delta)
    const spans = r.list(() => ({ replica: r.take(16), after: r.number(), length: r.number() }))
    assert.deepEqual(spans.map(span => first(8, span.replica)), [replicaPrefix(signer)])
    assert.ok(doc.apply(raw(delta)))
    assert.throws(() => openEntry(bytes, keys, '00'.repeat(16)), /the signature is wrong/)
  }
  assert.equal(doc.text('body').toString(), 'one two three')
})

test('a removed device opens what was written before its removal, but not the last edit', async () => {
  const [held, [snapshot, own, last]] = [await epochKeysOf(bob), entriesWith(keys)]
  for (const { bytes, delta } of [snapshot, own]) assert.equal(openEntry(bytes, held).delta, delta)
  assert.throws(() => openEntry(last.bytes, held), /the key is missing/)
  for (const key of held.values()) assert.throws(() => openEntry(last.bytes, new Map([[last.epoch.id, key]])), /invalid tag/)
  for (const position of last.epoch.wraps.keys()) await assert.rejects(unwrap(last.epoch, bob, position), { name: 'OpenError' })
})

test('the deletion is by Ada, and the presence is by Eve', () => {
  const [deletion, presence] = [openEntry(one('deletion'), keys), openEntry(one('presence'), keys)]
  assert.deepEqual([deletion.kind, deletion.author], ['deletion', 'Ada'])
  assert.deepEqual([presence.kind, presence.author, presence.value], ['presence', 'Eve', '{"here":true}'])
  assert.equal(first(8, presence.replica), replicaPrefix(eve))
})

test('a scrubbed snapshot lacks the deleted text, and a deletion names its writers', () => {
  const snapshot = openEntry(all('scrubbed')[0][1], keys)
  assert.equal(snapshot.isScrubbed, true)
  assert.doesNotMatch(text(snapshot.delta), /two/)
  const doc = new Doc()
  doc.apply(raw(snapshot.delta))
  assert.equal(doc.text('body').toString(), 'one three')

  const [[key, bytes]] = all('deletions')
  assert.equal(key, one('carrier') + first(8, sha256(bytes)))
  const r = new Reader(snapshot.delta)
  const spans = r.list(() => ({ replica: r.take(16), after: r.number(), length: r.number() }))
  assert.deepEqual(openEntry(bytes, keys).writers, spans.map(({ replica }) => first(8, sha256(replica))).sort())
})

test('the attachment is one last chunk under its key', () => {
  assert.equal(text(unseal(one('file-key'), '00'.repeat(19) + '00000000' + '01', one('file'))), 'an attached file')
})

test('the invitation has the key of the open invite', async () => {
  const r = new Reader(/^vault1-([0-9a-f]+)$/.exec(one('invitation'))[1])
  const [vault, id, seed] = [r.take(16), r.take(32), r.take(32)]
  assert.deepEqual([vault, r.rest], [vaultId, first(4, sha256(vault + id + seed))])
  const invite = byId(id)
  assert.deepEqual([nameOf(invite), invite.signing, invite.expiry], ['Dan', (await keysOf(seed)).signing, 2n ** 64n - 1n])
})
