// Wall clocks that can be set wrong, for processes and for the clients in this process.
// This file must be imported before the client libraries, because some of them keep a reference to `Date.now`.
import { AsyncLocalStorage } from 'node:async_hooks'
import { existsSync, readdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const current = new AsyncLocalStorage()
const trueNow = Date.now
Date.now = () => trueNow() + 1000 * (current.getStore()?.offset ?? 0)

const libraryFolders = ['/usr/lib', ...readdirSync('/usr/lib').map(name => join('/usr/lib', name))]
const FAKETIME = libraryFolders.map(folder => join(folder, 'faketime/libfaketimeMT.so.1')).find(existsSync)
if (!FAKETIME) throw new Error('the chaos test needs libfaketime: apt install faketime')

export class Clock {
  /** How often the clock has been set back. */
  setbacks = 0
  #file
  #offset = 0

  constructor(owner, folder) {
    this.owner = owner
    this.#file = join(folder, 'clock')
    this.set(0)
  }

  /** How many seconds the clock is ahead. */
  get offset() {
    return this.#offset
  }

  /** A process notices the change within a second. */
  set(offset) {
    if (offset < this.#offset) this.setbacks++
    this.#offset = offset
    writeFileSync(`${this.#file}.new`, `${offset < 0 ? '' : '+'}${offset}\n`)
    renameSync(`${this.#file}.new`, this.#file)
  }

  /** The environment variables that give a process this clock. */
  get env() {
    return { LD_PRELOAD: FAKETIME, FAKETIME_TIMESTAMP_FILE: this.#file, FAKETIME_CACHE_DURATION: '1', FAKETIME_DONT_FAKE_MONOTONIC: '1' }
  }

  /** Gives this clock to `action`, and to the timers and sockets that it creates. */
  run(action) {
    return current.run(this, action)
  }
}
