import { fromBase64, toBase64 } from '../base64.js'
import { covers, Permission, rebase, type RawDoc, type RawSession } from '../generated/bindings.js'
import { idOf, nameOf } from '../generations.js'
import { newReplicaId } from '../replica-id.js'
import type { Copy } from './copy.js'
import type { LocalData } from './local-data.js'
import { nextStep, type DaemonSays, type Local, type Step } from './next-step.js'
import { encodeTabs } from './presence.js'
import { contentOf } from '../storage/catalogue.js'
import { withClaim } from '../storage/claim.js'
import { generationOf, type Note } from '../storage/note.js'
import { newReplica, noSpans, type Spans } from '../storage/replica.js'
import type { StatusError } from '../status.js'
import type { Queues } from '../tasks.js'

interface Rebased {
  delta: Uint8Array
  received: Spans
  dropped: string[]
}

export interface HostedEvents {
  /** `update` is due. */
  onChange(): void
  /** The session's idea of the document can no longer be corrected, so the connection must start again. */
  onConflict(): void
}

/** A document that a session has in memory. It passes on to the copy what the daemon has said, and the other way round. */
export class Hosted {
  readonly copy: Copy
  /** The id by which the session knows the document. */
  readonly id: string
  readonly #session: RawSession
  readonly #data: LocalData
  readonly #events: HostedEvents
  readonly #closing = new AbortController()
  /** Whether the catalogue had no version to give the session when the copy began to load. */
  readonly #seemedEmpty: boolean
  /** The epoch in which the session got the document. It is undefined while the session does not have it. */
  #epoch: string | undefined
  #isRequested = false
  #isRebasing = false
  #hasReadAgain = false
  #wasDone = false
  #hasReceived = false
  /** The version that the session has offered the daemon when it got the document. */
  #initial: Spans | undefined
  #caughtUpAt: Spans | undefined
  #presence: string | undefined
  #usedAt = performance.now()

  /** `created` is the document that the session has made for the daemon's edits. */
  constructor(
    id: string,
    created: RawDoc | undefined,
    session: RawSession,
    data: LocalData,
    events: HostedEvents,
  ) {
    const name = nameOf(id)
    this.id = id
    this.#session = session
    this.#data = data
    this.#events = events
    this.copy = data.copies.create(name, newReplica(created), 'background', {
      onImport: this.#publish.bind(this),
      onChange: () => {
        this.#usedAt = performance.now()
        if (!this.#closing.signal.aborted) events.onChange()
      },
    })
    this.#seemedEmpty = data.catalogue.stale.has(name) || !this.#hasStoredContent
    if (created !== undefined) this.#epoch = this.copy.replica.epoch
    // Another process may have stored a document that the catalogue lacks, which only matters once the app has opened it.
    if (data.catalogue.keysOf(name).length === 0 && !data.copies.isOpen(name)) this.copy.loadEmpty()
    else this.copy.load().catch(() => undefined)
  }

  get idleMs(): number {
    return performance.now() - this.#usedAt
  }

  get caughtUpAt(): Spans | undefined {
    return this.#caughtUpAt
  }

  /** Handles the session's request for the document. */
  request(): void {
    this.#isRequested = true
  }

  /** Handles edits of the daemon, which the session has applied. `update` must follow. */
  receive(events: Spans): void {
    // The document may already have those of further calls, which would look like local edits until they are marked.
    this.copy.replica.markReceived(events)
    this.#hasReceived = true
  }

  /** Replays the unsent edits on the daemon's copy, which has dropped the history that they build on. */
  async rebase(queues: Queues): Promise<void> {
    if (this.#isRebasing) return
    const snapshot = this.#session.refusedSnapshot(this.id)
    if (snapshot === undefined) return
    this.#isRebasing = true
    const replay = () => this.#replay(snapshot)
    // Each process that shares the store has a connection and the same edits, which only one of them may replay.
    const claimAndReplay = () => withClaim(this.#data.partition, this.copy.name, this.#closing.signal, replay)
    try {
      // Many rebases at once would wait for the disk until their claims had expired.
      await queues.run('rebase', claimAndReplay)
    } finally {
      this.#isRebasing = false
      if (this.#closing.signal.aborted) this.close()
    }
  }

  /** The session is not used after this call. */
  close(): void {
    this.#closing.abort()
    // The first finished rebase ends the connection. The others go on, or each document would need a connection of its own.
    if (this.#isRebasing) return
    // If the store does not take unsent edits, the document's state says so.
    this.#data.copies.close(this.copy).catch(() => undefined)
  }

  /** Brings the session and the copy up to date with each other. `isUploaded` says that the daemon has all stored documents. */
  update(isUploaded: boolean): void {
    if (this.#hasReceived) {
      this.#hasReceived = false
      this.copy.replica.announce()
      this.copy.save()
    }
    this.#take(nextStep(this.#local), isUploaded)
  }

  /** What is wrong with the stored document. One that the app has open reports most of that by itself. */
  storeProblem(isOpen: boolean): StatusError | undefined {
    const { isLoaded, failure, loss } = this.copy
    if (!isLoaded) return failure
    return isOpen ? undefined : (failure ?? loss)
  }

  /** Sends the presence of all tabs. Returns that of the other clients. */
  exchangePresence(): [string, string][] {
    const { name } = this.copy
    const states = this.#data.tabs
      .facts('open', name)
      .flatMap(([id, { presence }]): [string, string][] => (presence ? [[id, presence]] : []))
    const value = encodeTabs(states)
    if (value !== this.#presence)
      this.#session.setPresence(
        performance.now(),
        this.id,
        value === undefined ? undefined : new TextEncoder().encode(value),
      )
    this.#presence = value
    const values = this.#session.presence(this.id) as Record<string, Uint8Array>
    return Object.entries(values).map(([id, bytes]) => [id, new TextDecoder().decode(bytes)])
  }

  withdrawPresence(): void {
    if (this.#presence !== undefined) this.#session.setPresence(performance.now(), this.id, undefined)
    this.#presence = this.#caughtUpAt = undefined
  }

  /** Whether the copy has gone on to another document of its name. */
  get isOfOtherDocument(): boolean {
    const { name, replica, isLoaded } = this.copy
    return isLoaded && idOf(name, generationOf(replica.note)) !== this.id
  }

  get #local(): Local {
    const { name, replica, isLoaded, isSettled } = this.copy
    const hasFiles = this.#data.files.of(name).length > 0
    return { replica, isLoaded, isSettled, isOfOtherDocument: this.isOfOtherDocument, hasFiles }
  }

  get #hasStoredContent(): boolean {
    const stored = this.#data.catalogue.entries.get(this.copy.name)
    return stored !== undefined && contentOf(stored) !== undefined
  }

  async #replay(firstSnapshot: Uint8Array): Promise<void> {
    const { replica } = this.copy
    // Another process may have stored further edits, or have replayed these already.
    await this.copy.refresh().catch(() => undefined)
    if (replica.epoch !== this.#epoch || this.#data.ended !== undefined) return
    // While the claim was awaited, the document may also have been deleted, or have caught up.
    if (replica.note.deletion !== undefined || this.isOfOtherDocument) return
    const snapshot = this.#closing.signal.aborted ? firstSnapshot : this.#session.refusedSnapshot(this.id)
    if (snapshot === undefined) return

    const rebased = rebase(replica.engine.raw, snapshot, newReplicaId()) as Rebased
    const dropped = [...(replica.dropped ?? []), ...rebased.dropped]
    const note: Note = { isDownloaded: true, ...(dropped.length > 0 && { dropped }) }
    await this.copy.replaceBy({ ...rebased, note }).catch(() => undefined)
  }

  #take(step: Step, isUploaded: boolean): void {
    const { copy } = this
    switch (step.type) {
      case 'wait':
        return
      case 'reconnect':
        this.#events.onConflict()
        return
      case 'awaitReuse':
        if (covers(this.#session.acknowledged(idOf(copy.name, step.generation)), step.tombstone))
          copy.addNote({ sentPredecessors: step.generation + 1 })
        return
      case 'ask': {
        const daemonSays = this.#ask()
        this.#take(nextStep(this.#local, daemonSays), isUploaded)
        return
      }
      case 'followName':
        if (step.keepsContent) copy.addNote(step.note)
        else copy.replaceBy({ note: step.note }).catch(() => undefined)
        return
      case 'noteDeletion':
        copy.addNote(step.note)
        return
      case 'send':
        this.#recordAcknowledgement()
        this.#recordProgress(isUploaded)
    }
  }

  /** Gives the session what it lacks of the copy, and returns what it then knows of the document. */
  #ask(): DaemonSays {
    const [session, copy] = [this.#session, this.copy]
    this.#completePredecessors()
    const { deletion } = copy.replica.note
    if (deletion !== undefined) this.#learnDeletion(deletion)
    // Supplying the document ends the request, so this has to be read first.
    const wasTakenForEmpty = this.#seemedEmpty && this.#isRequested && deletion === undefined
    if (this.#isRequested) this.#supply()
    return {
      tombstone: session.tombstone(this.id),
      isNameReused: session.isNameReused(this.id),
      acknowledged: session.acknowledged(this.id),
      isMisjudged: wasTakenForEmpty && this.#hasStoredContent && copy.failure === undefined,
    }
  }

  #recordAcknowledgement(): void {
    const { copy } = this
    copy.acknowledge(this.#session.acknowledged(this.id))
    // The connection may end now, and only the store remembers a closed document, so its last acknowledgement is stored at once.
    const { stored, isOpen } = this.#data.states.get(copy.name)
    const isDone = copy.replica.unsynced === 0 && (stored?.unsynced ?? 0) > 0 && !isOpen
    // A further write waits until the copy has settled, because each write leads here again and would keep it busy.
    if (isDone && (!this.#wasDone || copy.isSettled) && copy.failure === undefined)
      copy.refresh().catch(() => undefined)
    this.#wasDone = isDone
  }

  /** Tells the session what is stored, and notes when the copy has caught up. */
  #recordProgress(isUploaded: boolean): void {
    const [session, copy] = [this.#session, this.copy]
    if (this.#epoch === undefined) return
    session.stored(performance.now(), this.id, copy.storedVersion)
    const permission = session.permission(this.id, false)
    if (permission < Permission.Read || !session.hasReceived(this.id)) return
    copy.addNote({ isDownloaded: true })
    // This daemon may lack edits that another one has acknowledged.
    if (
      isUploaded ||
      permission === Permission.Read ||
      !this.#initial ||
      covers(session.acknowledged(this.id), this.#initial)
    ) {
      this.#caughtUpAt ??= copy.replica.version
    }
  }

  /** The copy follows a name before the tombstone has arrived. A restored daemon needs the writers in that. */
  #completePredecessors(): void {
    const { name, replica } = this.copy
    const known = (generation: number) => this.#session.tombstone(idOf(name, generation)) ?? noSpans()
    const predecessors = replica.note.predecessors?.map((_, generation) => toBase64(known(generation)))
    if (predecessors !== undefined) this.copy.addNote({ predecessors })
  }

  #learnDeletion(version: string): void {
    const { replica } = this.copy
    this.#session.learn(performance.now(), this.id, fromBase64(version), true, !replica.note.isDeletionSent)
    this.#epoch = replica.epoch
  }

  #supply(): void {
    const { replica } = this.copy
    if (this.#session.loaded(performance.now(), this.id, replica.engine.raw)) {
      this.#isRequested = false
      this.#epoch = replica.epoch
      this.#initial = replica.offered
      this.#session.publish(performance.now(), this.id, this.#initial)
    } else if (!this.#hasReadAgain) {
      this.#hasReadAgain = true
      this.copy.refresh().catch(() => undefined)
    } else if (this.copy.isSettled || this.copy.failure) {
      // Reconnecting would only announce the old copy again. The connection restarts once the new copy is stored.
      if (this.copy.isReplacedOnlyInMemory) return
      // The store has less than its catalogue said, for example because a record is damaged.
      this.#events.onConflict()
    }
  }

  /** It runs before the session can see the changed document. */
  #publish(): void {
    const { replica } = this.copy
    if (this.#epoch === undefined || this.#closing.signal.aborted) return
    if (this.isOfOtherDocument) this.#events.onConflict()
    else if (replica.note.deletion !== undefined) this.#learnDeletion(replica.note.deletion)
    else if (replica.epoch === this.#epoch) this.#session.publish(performance.now(), this.id, replica.offered)
    else this.#events.onConflict()
  }
}
