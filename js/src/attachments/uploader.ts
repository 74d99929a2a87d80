import { Backoff } from '../backoff.js'
import type { LocalData } from '../sync/local-data.js'
import type { LocalFile, UploadProgress } from '../sync/messages.js'
import { messageOf, SyncError, type StatusError } from '../status.js'
import { coalesce, unref, type Timer } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { webLocks } from '../web-locks.js'
import { hasUnsentReuse } from '../storage/note.js'
import { Refusal, request, Watchdog, type Access, type RequestOptions } from './http.js'
import { isDeleted, isPending, keyOf, PIECE_BYTES } from './local.js'

/** For this long, each connection repeats an upload or a deletion if a restore or a failover has undone it. */
const WATCHED_FOR_MS = 7 * 24 * 60 * 60 * 1000
const DAMAGED: StatusError = {
  code: 'attachment-damaged',
  message: 'the local bytes of an attachment are incomplete; delete it, and attach the file again',
}

/** Runs the work unless another tab or link does. Returns whether it has. */
async function unlessTaken(name: string, work: () => Promise<void>): Promise<boolean> {
  const locks = webLocks()
  const isFree = await locks?.request(name, { ifAvailable: true }, (lock) => lock !== null).catch(() => true)
  if (isFree === false) return false
  await (locks && isFree ? locks.request(name, work) : work())
  return true
}

/**
 * Brings the daemon of a link up to date with the local attachments, one file at a time. It also compares recent uploads and the files
 * of open documents with the daemon, which may have deleted or lost some.
 */
export class Uploader {
  readonly #data: LocalData
  readonly #access: Access
  readonly #isResponsibleFor: (name: string) => boolean
  readonly #onChange: () => void
  readonly #lifetime = new AbortController()
  readonly #subscriptions: Unsubscribe[]
  /** The files that need nothing more, and those that wait for another attempt. A file with a new state is a new object. */
  readonly #done = new WeakSet<LocalFile>()
  readonly #postponed = new Set<LocalFile>()
  readonly #reported = new Set<LocalFile>()
  readonly #backoff = new Backoff()
  /** Must be called when the link has become responsible for more. */
  readonly wake = coalesce(() => void this.#run())
  #timer: Timer | undefined
  #isRunning = false

  constructor(
    data: LocalData,
    access: Access,
    isResponsibleFor: (name: string) => boolean,
    onChange: () => void,
  ) {
    this.#data = data
    this.#access = access
    this.#isResponsibleFor = isResponsibleFor
    this.#onChange = onChange
    const onFact = ({ kind, name }: { kind: string; name: string }) => {
      if (kind === 'lock' ? data.files.pending.length > 0 : kind === 'open' && data.files.of(name).length > 0)
        this.wake()
    }
    this.#subscriptions = [data.files.onChange(this.wake), data.tabs.onFact(onFact)]
    this.wake()
  }

  get hasWork(): boolean {
    return this.#data.files.pending.some(({ name }) => this.#isResponsibleFor(name))
  }

  /** Whether the daemon may lack a file that counts as sent. */
  get isChecking(): boolean {
    return this.#data.files.sent.some(this.#isDue.bind(this))
  }

  stop(): void {
    this.#lifetime.abort()
    clearTimeout(this.#timer)
    for (const unsubscribe of this.#subscriptions) unsubscribe()
    for (const file of this.#reported) this.#report(file, undefined)
  }

  #isDue(file: LocalFile): boolean {
    // The daemon may yet refuse to give the name to the file's document.
    if (hasUnsentReuse(this.#data.catalogue.entries.get(file.name))) return false
    return !this.#done.has(file) && !this.#postponed.has(file) && this.#isResponsibleFor(file.name)
  }

  #next(): LocalFile | undefined {
    const { files, copies, account } = this.#data
    const isDue = this.#isDue.bind(this)
    const needsVisit = ({ name, state, since }: LocalFile) =>
      state === 'deleted' || (state === 'stored' && (copies.isOpen(name) || since < (account.movedAt ?? 0)))
    // Small files do not wait for a large one that came earlier.
    return (
      files.sent.find(isDue) ??
      files.pending.filter(isDue).sort((a, b) => a.size - b.size)[0] ??
      files.all.find((file) => needsVisit(file) && isDue(file))
    )
  }

  async #run(): Promise<void> {
    for (const file of this.#reported) if (this.#data.files.get(file) !== file) this.#report(file, undefined)
    if (this.#isRunning) return
    this.#isRunning = true
    for (let file; !this.#lifetime.signal.aborted && (file = this.#next()) !== undefined;) {
      if (await this.#attempt(file)) this.#done.add(file)
      else this.#postpone(file)
      this.#onChange()
    }
    this.#isRunning = false
  }

  #postpone(file: LocalFile): void {
    this.#postponed.add(file)
    const resume = () => {
      this.#timer = undefined
      this.#postponed.clear()
      this.wake()
    }
    if (!this.#lifetime.signal.aborted) this.#timer ??= unref(setTimeout(resume, this.#backoff.next()))
  }

  async #attempt(file: LocalFile): Promise<boolean> {
    const work = async () => {
      if (this.#data.files.get(file) !== file) return
      await (isDeleted(file)
        ? this.#delete(file)
        : file.state === 'upload'
          ? this.#upload(file)
          : this.#check(file))
      this.#report(file, undefined)
    }
    try {
      return await unlessTaken(`${this.#data.location} file ${keyOf(file)} ${file.name}`, work)
    } catch (cause) {
      // A file that is only checked is no change of this user's, so it is no error if the daemon does not take it.
      if (!isPending(file)) return cause instanceof Refusal && cause.status < 500
      const { code, message } =
        cause instanceof SyncError ? cause : { code: 'protocol' as const, message: messageOf(cause) }
      // The daemon deletes a copy whose bytes do not have its hash, so another attempt cannot help.
      if (code === 'attachment-damaged' && cause instanceof Refusal) this.#done.add(file)
      // On a new device, the document's own sync has yet to find out whether its name was reused.
      const isUndecided = code === 'deleted' && !this.#data.states.get(file.name).isDownloaded
      // An expired token also ends the link, and the next one brings a new token.
      this.#report(file, {
        sent: this.#progressOf(file)?.sent ?? 0,
        error: code === 'unauthorized' || isUndecided ? undefined : { code, message },
      })
      return false
    }
  }

  #progressOf(file: LocalFile): UploadProgress | undefined {
    return this.#data.tabs.facts('upload', file.name).find(([id]) => id === keyOf(file))?.[1]
  }

  #report(file: LocalFile, progress: UploadProgress | undefined): void {
    if (progress === undefined ? !this.#reported.delete(file) : this.#lifetime.signal.aborted) return
    if (progress !== undefined) this.#reported.add(file)
    this.#data.tabs.state('upload', file.name, keyOf(file), progress)
  }

  async #send(file: LocalFile, options: RequestOptions): Promise<string> {
    const watchdog = new Watchdog(this.#lifetime.signal)
    if (ArrayBuffer.isView(options.body))
      void watchdog.accompany(this.#access.server, options.body.byteLength)
    try {
      return await (await request(this.#access, file, { ...options, signal: watchdog.signal })).text()
    } finally {
      watchdog.end()
    }
  }

  /** Returns the status of an answer that says that the daemon does not have the file. */
  async #sendUnlessGone(file: LocalFile, method: string): Promise<number | undefined> {
    try {
      await this.#send(file, { method })
      return undefined
    } catch (error) {
      if (error instanceof Refusal && (error.status === 404 || error.status === 410)) return error.status
      throw error
    }
  }

  async #delete(file: LocalFile): Promise<void> {
    await this.#sendUnlessGone(file, 'DELETE')
    const { files } = this.#data
    if (files.get(file) !== file) return
    // A deletion by the hash alone is not repeated, since it would also hit later copies.
    if (file.copy === undefined) await files.remove(file)
    else if (isPending(file)) await this.#markDone(file, 'deleted')
    else if (await this.#isWatchOver(file)) await files.remove(file)
  }

  async #check(file: LocalFile): Promise<void> {
    const status = await this.#sendUnlessGone(file, 'HEAD')
    const wouldBeUnsent = status === 404 && file.state === 'sent'
    const isGone = status === 410 || (wouldBeUnsent && (await this.#isOfDeletedDocument(file)))
    if (this.#data.files.get(file) !== file) return
    if (isGone) await this.#data.files.remove(file)
    else if (status === 404)
      await (file.state === 'sent' ? this.#data.files.put(file, 'upload') : this.#upload(file))
    else if (
      file.state === 'sent' ? await this.#isWatchOver(file) : file.since < (this.#data.account.movedAt ?? 0)
    )
      await this.#markDone(file, 'stored')
  }

  /**
   * A HEAD follows a reused name to the next document, which lacks the file. An upload stays with the file's own document.
   * As an unsent change, the file would keep that document on this device for good.
   */
  async #isOfDeletedDocument(file: LocalFile): Promise<boolean> {
    try {
      await this.#put(file, '*')
      return false
    } catch (error) {
      // A daemon checks rights and quotas before it looks at the document, so another refusal may hide the deletion.
      return (error instanceof Refusal && error.status === 410) || this.#data.states.get(file.name).isDeleted
    }
  }

  /** Whether a file that the daemon has just confirmed needs no further look. */
  async #isWatchOver(file: LocalFile): Promise<boolean> {
    if (Date.now() - file.since < WATCHED_FOR_MS / 2) return false
    if (!file.isInSecondHalf) await this.#markDone(file, file.state, true)
    return file.isInSecondHalf === true
  }

  async #markDone(file: LocalFile, state: LocalFile['state'], isInSecondHalf = false): Promise<void> {
    await this.#data.files.put(file, state, isInSecondHalf)
    const marked = this.#data.files.get(file)
    // The app may have deleted the file meanwhile.
    if (marked?.state === state) this.#done.add(marked)
  }

  /** Sends a range of a file, or none with `*`. Returns how many of its bytes the daemon has. */
  async #put(file: LocalFile, range: string, body?: Uint8Array): Promise<number> {
    const headers = { 'content-type': file.type, 'content-range': `bytes ${range}/${String(file.size)}` }
    const answer = await this.#send(file, { method: 'PUT', headers, body: (body ?? null) as BodyInit | null })
    const { stored } = JSON.parse(answer) as { stored: unknown }
    if (typeof stored !== 'number') throw new Error('the answer to an upload is not that of a sync daemon')
    return stored
  }

  async #upload(file: LocalFile): Promise<void> {
    const { files } = this.#data
    // An earlier refusal stays in the status until a piece is accepted.
    let error = this.#progressOf(file)?.error
    // The daemon says where to go on, so an upload resumes in any tab and after any interruption.
    for (let sent = await this.#put(file, '*'); sent < file.size && files.get(file) === file;) {
      if (isPending(file)) this.#report(file, { sent, error })
      const index = Math.floor(sent / PIECE_BYTES)
      const piece = await files.piece(file, index)
      if (!piece?.length) throw new SyncError(DAMAGED)
      sent = await this.#put(
        file,
        `${String(index * PIECE_BYTES)}-${String(index * PIECE_BYTES + piece.length - 1)}`,
        piece,
      )
      this.#backoff.reset()
      error = undefined
    }
    if (files.get(file) === file) await this.#markDone(file, isPending(file) ? 'sent' : 'stored')
  }
}
