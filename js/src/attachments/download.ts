import { Backoff } from '../backoff.js'
import { NO_SERVER, SyncError } from '../status.js'
import { sleep } from '../tasks.js'
import { hashOf, type Attachment } from './attachment.js'
import { Refusal, request, Watchdog, type Access } from './http.js'
import { isDeleted, PIECE_BYTES, type FileId, type LocalFiles } from './local.js'

const LONGEST_PAUSE_MS = 5000

export interface DownloadProgress {
  readonly size: number
  readonly received: number
  /** Whether no daemon is reachable, or the daemon does not have the whole file yet. */
  readonly isWaiting: boolean
}

/** The daemon and the token for a request. After a `failure`, they may be others. */
export type AccessSource = (signal: AbortSignal, failure?: Access) => Promise<Access>

const DELETED = { code: 'deleted', message: 'the attachment was deleted' } as const

/** Reads a file piece by piece: from the store as far as that has it, and otherwise from a daemon, whose pieces it stores. */
export class Download {
  readonly #files: LocalFiles
  readonly #file: Attachment & FileId
  readonly #source: AccessSource | undefined
  readonly #signal: AbortSignal
  readonly #onProgress: (progress: DownloadProgress) => void
  readonly #backoff = new Backoff(LONGEST_PAUSE_MS)
  /** The browser may keep these on disk, so that a large file does not fill the memory. */
  readonly #parts: Blob[] = []
  #received = 0
  #isAllStored = true
  #failure: Access | undefined
  #wasUnauthorized = false

  constructor(
    files: LocalFiles,
    file: Attachment & FileId,
    source: AccessSource | undefined,
    signal: AbortSignal,
    onProgress: (progress: DownloadProgress) => void,
  ) {
    this.#files = files
    this.#file = { ...file, copy: file.copy ?? files.matching(file).find((known) => !isDeleted(known))?.copy }
    this.#source = source
    this.#signal = signal
    this.#onProgress = onProgress
  }

  async run(): Promise<Blob> {
    const [files, file] = [this.#files, this.#file]
    if ((await hashOf(this.#pieces())) !== file.hash) {
      // The next call then downloads all of it, unless this is the only copy.
      if (files.get(file)?.state !== 'upload') await files.remove(file).catch(() => undefined)
      throw new SyncError({
        code: 'attachment-damaged',
        message: 'the bytes of the attachment do not have its hash',
      })
    }
    if (this.#isAllStored && files.get(file)?.state === 'partial')
      await files.put(file, 'stored').catch(() => undefined)
    return new Blob(this.#parts, { type: file.type })
  }

  async *#pieces(): AsyncGenerator<Uint8Array> {
    while (this.#received < this.#file.size) {
      this.#checkWanted()
      const stored = await this.#files.piece(this.#file, this.#parts.length).catch(() => undefined)
      if (stored?.length === this.#nextSize) yield this.#take(stored)
      else yield* this.#fetchRest()
    }
  }

  get #nextSize(): number {
    return Math.min(PIECE_BYTES, this.#file.size - this.#received)
  }

  #checkWanted(): void {
    this.#signal.throwIfAborted()
    const known = this.#files.matching(this.#file)
    if (known.length > 0 && known.every(isDeleted)) throw new SyncError(DELETED)
  }

  #take(piece: Uint8Array): Uint8Array {
    this.#parts.push(new Blob([piece as BlobPart]))
    this.#received += piece.length
    this.#onProgress({ size: this.#file.size, received: this.#received, isWaiting: false })
    return piece
  }

  /** Makes one request. After a failure that may pass, it ends after a pause. */
  async *#fetchRest(): AsyncGenerator<Uint8Array> {
    if (this.#source === undefined)
      throw new SyncError({
        ...NO_SERVER,
        message: 'the attachment is not on this device, and there is no server',
      })
    const watchdog = new Watchdog(this.#signal)
    let access
    try {
      access = await this.#source(this.#signal, this.#failure)
      this.#failure = undefined
      const headers: Record<string, string> =
        this.#received > 0 ? { range: `bytes=${String(this.#received)}-` } : {}
      const response = await request(access, this.#file, { method: 'GET', headers, signal: watchdog.signal })
      // A proxy may ignore the range.
      for await (const piece of this.#split(
        response,
        response.status === 206 ? 0 : this.#received,
        watchdog,
      )) {
        await this.#store(piece)
        yield this.#take(piece)
        this.#backoff.reset()
      }
    } catch (error) {
      watchdog.end()
      this.#checkWanted()
      this.#handleFailure(error, access)
      this.#onProgress({ size: this.#file.size, received: this.#received, isWaiting: true })
      await sleep(this.#backoff.next(), this.#signal)
    } finally {
      watchdog.end()
    }
  }

  /** Throws if waiting does not help. */
  #handleFailure(error: unknown, access: Access | undefined): void {
    const status = error instanceof Refusal ? error.status : undefined
    const isExpired = status === 401 && !this.#wasUnauthorized
    this.#wasUnauthorized = status === 401
    const isLasting =
      status === undefined
        ? error instanceof SyncError && ['wrong-user', 'attachment-damaged'].includes(error.code)
        : status < 500
    if (isLasting && !isExpired && status !== 404 && status !== 408 && status !== 429) throw error
    if (status !== 404) this.#failure = access
  }

  async *#split(response: Response, skip: number, watchdog: Watchdog): AsyncGenerator<Uint8Array> {
    const reader = response.body?.getReader()
    let [piece, filled] = [new Uint8Array(this.#nextSize), 0]
    while (piece.length > 0) {
      let { value } = (await reader?.read()) ?? {}
      if (value === undefined)
        throw new SyncError({
          code: 'attachment-damaged',
          message: 'the attachment is shorter than its reference says',
        })
      watchdog.prolong()
      ;[value, skip] = [value.subarray(skip), Math.max(0, skip - value.length)]
      while (value.length > 0 && piece.length > 0) {
        const part = value.subarray(0, piece.length - filled)
        piece.set(part, filled)
        ;[filled, value] = [filled + part.length, value.subarray(part.length)]
        if (filled < piece.length) continue
        yield piece
        ;[piece, filled] = [new Uint8Array(this.#nextSize), 0]
      }
    }
  }

  /** The file can be read without room to store it. */
  async #store(piece: Uint8Array): Promise<void> {
    const [files, file] = [this.#files, this.#file]
    this.#checkWanted()
    try {
      if (this.#isAllStored && files.get(file) === undefined) await files.put(file, 'partial')
      if (this.#isAllStored) await files.putPiece(file, this.#parts.length, piece)
    } catch {
      this.#isAllStored = false
      if (files.get(file)?.state === 'partial') await files.remove(file).catch(() => undefined)
    }
  }
}
