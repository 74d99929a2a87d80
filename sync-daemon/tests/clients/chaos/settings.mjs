// The settings that all daemons of a run share.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import jwt from 'jsonwebtoken'
import { defer } from '../support/cleanup.mjs'

const KEY = 'the-signing-key-of-the-chaos-test-0123456789'

export class Settings {
  /** While this is set, a quota of bytes refuses all writes. */
  isQuotaFull = false
  #folder = mkdtempSync(join(tmpdir(), 'sync-chaos-'))

  constructor(t, random) {
    this.hasTokens = !random.oneIn(4)
    this.isStrict = random.oneIn(4) && this.hasTokens
    this.hasQuotas = random.oneIn(2)
    this.hasRetention = random.oneIn(3)
    writeFileSync(join(this.#folder, 'keys'), `${KEY}\n`, { mode: 0o600 })
    defer(t, () => rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 }))
  }

  toString() {
    const names = { tokens: this.hasTokens, 'strict authors': this.isStrict, quotas: this.hasQuotas, retention: this.hasRetention }
    return Object.keys(names).filter(name => names[name]).join(', ') || 'default settings'
  }

  /** The content of a daemon's configuration file. */
  get configuration() {
    const values = {
      keys: this.hasTokens && join(this.#folder, 'keys'),
      'access-token': this.#sign({ daemon: true }),
      'strict-authors': this.isStrict && ['*'],
      quota: this.hasQuotas && [`* edits=200 bytes=${this.isQuotaFull ? 1 : '1GiB'}`],
      'subject-quota': this.hasQuotas && this.hasTokens && ['* edits=20'],
      retention: this.hasRetention && ['*=300ms'],
    }
    return Object.entries(values).filter(([, value]) => value).map(([key, value]) => `${key} = ${JSON.stringify(value)}\n`).join('')
  }

  get operatorToken() {
    return this.#sign({ sub: 'operator', sync_admin: true })
  }

  tokenOf(user) {
    return this.#sign({ sub: user })
  }

  newFolder(name) {
    const folder = join(this.#folder, name)
    mkdirSync(folder)
    return folder
  }

  /** The tokens do not expire, because a daemon whose clock is wrong would rightly refuse them. */
  #sign(claims) {
    return this.hasTokens ? jwt.sign({ write: ['*'], ...claims }, KEY, { noTimestamp: true }) : undefined
  }
}
