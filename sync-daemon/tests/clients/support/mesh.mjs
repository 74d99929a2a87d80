// Daemons that each have public keys and a token of their own, as the sites of a mesh do.
import { execFile } from 'node:child_process'
import { createHash, createPrivateKey, createPublicKey, sign } from 'node:crypto'
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import jwt from 'jsonwebtoken'
import { Backend } from './backend.mjs'
import { defer } from './cleanup.mjs'
import { Daemon, env } from './daemon.mjs'
import { until } from './wait.mjs'

export const OLD_KEY = 'the-first-signing-key-of-these-tests-0123456789'
export const NEW_KEY = 'the-second-signing-key-of-these-tests-012345678'
const OPERATOR = { sub: 'operator', write: ['*'], sync_admin: true }
const POLL_MS = 100

/** The Ed25519 key that a text such as `OLD_KEY` stands for. */
function privateKey(text) {
  const key = Buffer.concat([Buffer.from('302e020100300506032b657004220420', 'hex'), createHash('sha256').update(text).digest()])
  return createPrivateKey({ key, format: 'der', type: 'pkcs8' })
}

const publicLine = text => createPublicKey(privateKey(text)).export({ format: 'der', type: 'spki' }).toString('base64')

/** A token for sites that have this key. `options` are those of jsonwebtoken. */
export function signToken(claims, key = OLD_KEY, options = {}) {
  const token = jwt.sign(claims, key, options)
  if (Site.sharesSecrets) return token
  // That library has no EdDSA, so only its claims are kept.
  const signed = `${Buffer.from('{"alg":"EdDSA"}').toString('base64url')}.${token.split('.')[1]}`
  return `${signed}.${sign(null, Buffer.from(signed), privateKey(key)).toString('base64url')}`
}

export class Site {
  /** Whether all sites have shared secrets instead, which is all that release 0.6.0 reads. */
  static sharesSecrets = false

  name
  daemon
  #folder
  #keys = [OLD_KEY]

  /** A site that is not running yet. Its token may write all documents, unless `grant` says otherwise. */
  static async create(t, name, grant = { write: ['*'] }) {
    const site = new Site()
    site.name = name
    site.#folder = mkdtempSync(join(tmpdir(), 'sync-daemon-site-'))
    defer(t, () => rmSync(site.#folder, { recursive: true, maxRetries: 5 }))
    site.daemon = await Daemon.create(t)
    site.setKeys(OLD_KEY)
    site.setToken(grant)
    return site
  }

  /** A running member of a mesh, which offers the address of its relay. */
  static async join(t, name, seed, { grant, flags = [] } = {}) {
    const site = await Site.create(t, name, grant)
    await site.start('--mesh', '--public-url', site.url, ...seed ? ['--peer', seed.url] : [], ...flags)
    return site
  }

  get url() {
    return this.daemon.url
  }

  get tokenFile() {
    return join(this.#folder, 'token')
  }

  /** A token with all rights. */
  get admin() {
    return signToken(OPERATOR, this.#keys[0])
  }

  get backend() {
    return new Backend(this.daemon, this.admin)
  }

  /** The first key signs. */
  setKeys(...keys) {
    this.#keys = keys
    this.#replace('keys', (Site.sharesSecrets ? keys : keys.map(publicLine)).join('\n'))
  }

  /** Gives the site a new token for its links, and returns it. */
  setToken(grant, options) {
    const token = signToken({ daemon: true, sub: this.name, ...grant }, this.#keys[0], options)
    this.#replace('token', token)
    return token
  }

  #replace(name, text) {
    const file = join(this.#folder, name)
    writeFileSync(`${file}.new`, `${text}\n`, { mode: 0o600 })
    renameSync(`${file}.new`, file)
  }

  start(...flags) {
    return this.daemon.start(['--name', this.name, '--keys', join(this.#folder, 'keys'), '--access-token-file', this.tokenFile, ...flags])
  }

  /** Runs a command against the daemon, and returns its exit code and all that it has printed. */
  run(...words) {
    const variables = { ...env, SYNC_TO: `127.0.0.1:${this.daemon.port}`, SYNC_ACCESS_TOKEN: this.admin }
    return new Promise(resolve => {
      execFile(this.daemon.binary, words, { env: variables }, (error, stdout, stderr) => resolve({ code: error?.code ?? 0, output: stdout + stderr }))
    })
  }

  /** The same for a command that must succeed. It returns only the output. */
  async succeed(...words) {
    const { code, output } = await this.run(...words)
    if (code !== 0) throw new Error(`${words.join(' ')} at ${this.name}: ${output}`)
    return output
  }

  status() {
    return this.backend.json('status')
  }

  /** The status code of a request for a document. */
  async find(name) {
    return (await this.backend.request('GET', `doc/${name}`)).status
  }

  untilHas(name) {
    return this.until(`has ${name}`, async () => await this.find(name) === 200)
  }

  async linkTo(other) {
    return (await this.status()).links.find(link => link.name === other.name)
  }

  /** Waits until the site lists exactly these other members. A `!` follows the name of a missing one. */
  async untilLists(...expected) {
    let listed
    const matches = async () => {
      listed = (await this.status()).members.map(({ name, connected }) => name + (connected ? '' : '!')).sort()
      return listed.join() === expected.toSorted().join()
    }
    await this.until(`lists ${expected}`, matches).catch(error => { throw new Error(`${error.message}, but it lists ${listed}`) })
  }

  until(description, condition) {
    return until(`${this.name} ${description}`, condition, POLL_MS)
  }
}
