import { checkString } from './check.js'

/** The node number of a container that has not been edited through its locator. */
const NO_NODE = 0

/** Names a container in every call of the WebAssembly module. `js/wasm/src/handle.rs` reads it, and sets its node. */
export class Locator {
  /** `js/wasm/src/address.rs` describes addresses. */
  readonly address: string
  /** It is private so that it can still change after an app has frozen a handle and all that it holds. */
  #node = NO_NODE

  constructor(address: string) {
    // The module reads the address during a call, and an error at that point would leave the document locked.
    this.address = checkString(address, 'address')
  }

  get node(): number {
    return this.#node
  }

  set node(node: number) {
    this.#node = node
  }
}
