// What a connection does next with a document: a table of cases, and the rules that hold for every combination of facts.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { init } from '@sync-daemon/crdt'
import { toBase64 } from '../dist/base64.js'
import { joinSpans, withEvent, withReuse } from '../dist/generated/bindings.js'
import { generationOf, hasUnsentReuse, isSuperseded, joinNotes } from '../dist/storage/note.js'
import { nextStep } from '../dist/sync/next-step.js'
import { idOf } from './doc/random.mjs'

await init()

const NONE = joinSpans([])
const TOMBSTONE = withEvent(withEvent(NONE, idOf(1)), idOf(2))
const LATER = withEvent(NONE, idOf(3))
const [deletion, reused, later] = [TOMBSTONE, withReuse(TOMBSTONE), withReuse(LATER)].map(toBase64)
const SUCCESSOR = { predecessors: [reused], sentPredecessors: 1 }

function localOf({ note = {}, isUnedited = true, unsynced = 0, ...others }) {
  return { replica: { note, isUnedited, unsynced }, isLoaded: true, isSettled: true, isOfOtherDocument: false, hasFiles: false, ...others }
}

const SILENT = { tombstone: undefined, isNameReused: false, acknowledged: NONE, isMisjudged: false }
const DELETED = { ...SILENT, tombstone: TOMBSTONE }
const REUSED = { ...DELETED, isNameReused: true }
const EDITED = { isUnedited: false, unsynced: 1 }
const follows = (note, keepsContent) => ({ type: 'followName', note, keepsContent })
const notes = note => ({ type: 'noteDeletion', note })
const SUPERSEDED = notes({ deletion: reused, isDeletionSent: true })

const CASES = [
  ['a copy that is loading waits', { isLoaded: false }, REUSED, { type: 'wait' }],
  ['a copy of another document waits for the store', { isOfOtherDocument: true, isSettled: false }, SILENT, { type: 'wait' }],
  ['a stored copy of another document needs a new connection', { isOfOtherDocument: true }, SILENT, { type: 'reconnect' }],
  ['the oldest unconfirmed reuse is awaited', { note: { predecessors: [reused, later, later], sentPredecessors: 1 } }, SILENT, { type: 'awaitReuse', generation: 1, tombstone: withReuse(LATER) }],
  ['any other copy asks the daemon', EDITED, undefined, { type: 'ask' }],
  ['a live document is sent', EDITED, SILENT, { type: 'send' }],
  ['a confirmed successor is sent', { ...EDITED, note: SUCCESSOR }, SILENT, { type: 'send' }],
  ['a misjudged document is sent if there is no tombstone', EDITED, { ...SILENT, isMisjudged: true }, { type: 'send' }],
  ['a tombstone does not count for a misjudged document', EDITED, { ...DELETED, isMisjudged: true }, { type: 'reconnect' }],
  ['the deletion of another device is noted', EDITED, DELETED, notes({ deletion, isDeletionSent: true })],
  ['an own deletion stays unsent without an acknowledgement', { note: { deletion } }, DELETED, notes({ deletion })],
  ['an own deletion is sent with one', { note: { deletion } }, { ...DELETED, acknowledged: TOMBSTONE }, notes({ deletion, isDeletionSent: true })],
  ['an empty copy follows a reused name', { note: { isDownloaded: true } }, REUSED, follows(SUCCESSOR, true)],
  ['a bare tombstone follows it', { note: { deletion, isDeletionSent: true } }, REUSED, follows(SUCCESSOR, false)],
  ['a draft that has met no daemon follows it with its edits', EDITED, { ...SILENT, isNameReused: true }, follows({ ...SUCCESSOR, predecessors: [toBase64(withReuse(NONE))] }, true)],
  ['a downloaded copy waits for the tombstone of a reused name', { ...EDITED, note: { isDownloaded: true } }, { ...SILENT, isNameReused: true }, { type: 'send' }],
  ['the content of the deleted document stays with it', { ...EDITED, note: { isDownloaded: true } }, REUSED, SUPERSEDED],
  ['its files stay with it', { hasFiles: true, note: { isDownloaded: true } }, REUSED, SUPERSEDED],
  ['the files of a draft follow the name', { hasFiles: true }, REUSED, follows(SUCCESSOR, true)],
]

for (const [name, local, daemon, expected] of CASES) test(name, () => assert.deepEqual(nextStep(localOf(local), daemon), expected))

test('a deletion by name does not hit the next document, and is reported', () => {
  const { note: { dropped, ...note }, ...step } = nextStep(localOf({ note: { deletion, isDeletedByName: true }, unsynced: 1 }), REUSED)
  assert.deepEqual({ ...step, note }, follows(SUCCESSOR, false))
  assert.match(dropped.join(), /delete it again/)
})

function combinations(choices) {
  const extend = (all, [key, values]) => all.flatMap(partial => values.map(value => ({ ...partial, [key]: value })))
  return Object.entries(choices).reduce(extend, [{}])
}

test('no combination of facts loses work, revives a deleted document or sends before a reuse is confirmed', () => {
  const both = [false, true]
  const deletions = [{}, { deletion }, { deletion, isDeletionSent: true }, { deletion, isDeletedByName: true }]
  const lineages = [{}, SUCCESSOR, { ...SUCCESSOR, sentPredecessors: 0 }]
  const allNotes = combinations({ a: deletions, b: lineages, c: [{}, { isDownloaded: true }] }).map(({ a, b, c }) => ({ ...a, ...b, ...c }))
  const locals = combinations({ note: allNotes, isUnedited: both, unsynced: [0, 1], isLoaded: both, isSettled: both, isOfOtherDocument: both, hasFiles: both })
  const answers = combinations({ tombstone: [undefined, TOMBSTONE], isNameReused: both, acknowledged: [NONE, TOMBSTONE], isMisjudged: both })
  const seen = new Set()
  for (const facts of locals) {
    const { note, isUnedited, unsynced, hasFiles } = facts
    const alone = nextStep(localOf(facts))
    seen.add(alone.type)
    for (const daemon of answers) {
      const step = nextStep(localOf(facts), daemon)
      const check = (holds, rule) => holds || assert.fail(`${rule}: ${JSON.stringify({ facts, daemon, step })}`)
      seen.add(step.type)
      check(step.type !== 'ask', 'asking ends')
      if (alone.type !== 'ask') assert.deepEqual(step, alone)
      if (step.type === 'send') check(facts.isLoaded && !facts.isOfOtherDocument && !hasUnsentReuse(note) && !daemon.tombstone, 'only a live document is sent')
      if (step.type === 'noteDeletion') {
        check(!daemon.isMisjudged, 'an unrelated tombstone deletes nothing')
        check(isSuperseded(joinNotes(note, step.note)) === daemon.isNameReused, 'the note says whether the name is reused')
        const waits = note.deletion !== undefined && !note.isDeletionSent && daemon.acknowledged === NONE
        check(waits !== (step.note.isDeletionSent === true), 'a deletion counts as sent once it is acknowledged')
      }
      if (step.type !== 'followName') continue
      check(daemon.isNameReused && generationOf(step.note) === generationOf(note) + 1 && !hasUnsentReuse(step.note), 'a copy follows one confirmed reuse')
      if (step.keepsContent) check(note.deletion === undefined && (isUnedited || !note.isDownloaded), 'deleted content does not return')
      else check(step.note.dropped !== undefined || (isUnedited && unsynced === 0 && !hasFiles), 'nothing is dropped silently')
    }
  }
  assert.deepEqual([...seen].sort(), ['ask', 'awaitReuse', 'followName', 'noteDeletion', 'reconnect', 'send', 'wait'])
})
