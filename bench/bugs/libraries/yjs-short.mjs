// A short replica of Yjs with a text, a map and undo. Its edits are so cheap that it shows the kit's own cost best.
import * as Y from 'yjs'

export class Replica {
  doc = new Y.Doc()
  text = this.doc.getText('text')
  map = this.doc.getMap('map')
  history = new Y.UndoManager([this.text, this.map], { captureTimeout: 0 })

  /** @param {number} number */
  constructor(number) {
    this.doc.clientID = number + 1
  }

  /** @param {{ below(n: number): number, oneOf<T>(items: T[]): T }} pick */
  command(pick) {
    return [pick.oneOf(['insert', 'insert', 'delete', 'set', 'undo']), pick.below(100)]
  }

  /** @param {number} _now @param {[string, number]} command */
  edit(_now, [verb, n]) {
    const { text } = this
    if (verb === 'insert') text.insert(n % (text.length + 1), `${n}`)
    if (verb === 'delete' && text.length > 0) text.delete(n % text.length, 1)
    if (verb === 'set') this.map.set(`key ${n % 3}`, n)
    if (verb === 'undo') this.history.undo()
  }

  view() {
    return [this.text.toString(), this.map.toJSON()]
  }

  exportState() {
    return Y.encodeStateAsUpdate(this.doc)
  }

  /** @param {Uint8Array} update */
  mergeState(update) {
    Y.applyUpdate(this.doc, update, 'remote')
  }

  version() {
    return Y.encodeStateVector(this.doc)
  }

  /** @param {Uint8Array} version */
  deltaSince(version) {
    return Y.encodeStateAsUpdate(this.doc, version)
  }

  /** @param {Uint8Array} update */
  applyDelta(update) {
    this.mergeState(update)
  }
}
