import { webLocks } from '../web-locks.js'

/** The Web Lock that elects the tab with the socket. Without Web Locks, as on a page without HTTPS, every tab gets it. */
export class Lock {
  readonly #name: string
  readonly #manager = webLocks()
  readonly #onLost: () => void
  #isShared = this.#manager !== undefined
  #release: (() => void) | undefined
  /** Withdraws the pending request, and takes the lock from its holder instead. */
  #steal: (() => void) | undefined

  /** `onLost` is called when another tab has taken the lock away. */
  constructor(name: string, onLost: () => void) {
    this.#name = name
    this.#onLost = onLost
  }

  /** Whether the other tabs rely on the holder. */
  get isShared(): boolean {
    return this.#isShared
  }

  get isHeld(): boolean {
    return this.#release !== undefined
  }

  get isWanted(): boolean {
    return this.#steal !== undefined
  }

  /** Resolves when this tab holds the lock, or when the signal has aborted. */
  async acquire(signal: AbortSignal): Promise<void> {
    if (this.isHeld || signal.aborted) return
    const impatience = new AbortController()
    const withdraw = (this.#steal = () => {
      impatience.abort()
    })
    signal.addEventListener('abort', withdraw)
    await this.#request({ signal: impatience.signal }, signal)
    signal.removeEventListener('abort', withdraw)
    if (this.#steal === withdraw) this.#steal = undefined
    if (impatience.signal.aborted) await this.#request({ steal: true }, signal)
  }

  /** Makes a pending `acquire` succeed, for when the holder does not respond. */
  steal(): void {
    this.#steal?.()
  }

  release(): void {
    this.#release?.()
    this.#release = undefined
  }

  #request(options: LockOptions, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      let release: (() => void) | undefined
      const hold = () =>
        new Promise<void>((end) => {
          if (signal.aborted) end()
          else this.#release = release = end
          resolve()
        })
      if (this.#manager === undefined || !this.#isShared || signal.aborted || this.isHeld) {
        if (this.isHeld) resolve()
        else void hold()
        return
      }
      this.#manager.request(this.#name, options, hold).catch((error: unknown) => {
        if ((error as Error).name !== 'AbortError') {
          // The page may not use Web Locks, for example because its storage is blocked.
          this.#isShared = false
          void hold()
        } else if (release !== undefined && this.#release === release) {
          this.release()
          this.#onLost()
        }
        resolve()
      })
    })
  }
}
