// A flag in which the last write wins: once with a bug, and once without.
import { reach } from './crdt-fuzz.mjs'

/** Has no rule for writes with the same timestamp. */
export class WrongFlag {
  on = false
  time = 0

  /** @param {import('./crdt-fuzz.mjs').Pick} pick */
  command(pick) {
    return !pick.flip()
  }

  /** @param {number} now @param {boolean} on */
  edit(now, on) {
    this.on = on
    this.time = Math.max(now, this.time + 1)
  }

  /** @param {WrongFlag} other */
  merge(other) {
    if (other.time > this.time) Object.assign(this, other)
  }

  view() {
    return this.on
  }
}

/** Lets the replica with the higher number win a tie. */
export class Flag {
  static situations = ['two writes had the same timestamp']

  write = { on: false, time: 0, writer: 0 }

  /** @param {number} replica */
  constructor(replica) {
    this.replica = replica
  }

  /** @param {import('./crdt-fuzz.mjs').Pick} pick */
  command(pick) {
    return !pick.flip()
  }

  /** @param {number} now @param {boolean} on */
  edit(now, on) {
    this.write = { on, time: Math.max(now, this.write.time + 1), writer: this.replica }
  }

  /** @param {Flag} other */
  merge({ write }) {
    const isTie = write.time === this.write.time && write.writer !== this.write.writer
    if (isTie) reach('two writes had the same timestamp')
    if (isTie ? write.writer > this.write.writer : write.time > this.write.time) this.write = write
  }

  view() {
    return this.write.on
  }
}
