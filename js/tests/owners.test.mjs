// The law of local data: whoever uses a device, with whatever kind of credentials, sees all that they have written there, sees
// nothing that another has not published, and is the author of only their own edits.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { newKeys } from '../../sync-daemon/tests/clients/support/daemon.mjs'
import { Random } from '../../sync-daemon/tests/clients/support/random.mjs'
import { Backend, eventually, newDirectory, openDoc, openNotes, restarted, test } from './support/devices.mjs'
import { Daemon, defer } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

const SUBJECTS = ['ada', 'bob', 'zoë']
/** Set SESSIONS to search for longer. */
const SESSIONS = Number(process.env.SESSIONS ?? 24)

const sessionOf = subject => `session-${SUBJECTS.indexOf(subject)}`
const nameOf = subject => `notes/${SUBJECTS.indexOf(subject)}`

/** A daemon that takes signed tokens, and asks a backend about opaque ones and cookies. Everybody may write everything. */
async function setUp(t) {
  const auth = createServer(({ headers }, response) => {
    assert.equal(headers['sync-query'], undefined)
    const sub = SUBJECTS[/session-(\d)/.exec(headers.authorization ?? headers.cookie)?.[1]]
    response.writeHead(sub ? 200 : 401).end(JSON.stringify({ sub, write: ['*'] }))
  })
  await once(auth.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => auth.close().closeAllConnections())
  const { keys, sign } = newKeys()
  const daemon = await Daemon.start(t, '--keys', keys, '--auth-url', `http://127.0.0.1:${auth.address().port}/`)
  const wire = await Wire.start(t, daemon)
  const tokenOf = sub => sign({ sub, write: ['*'] })
  return { wire, tokenOf, backend: new Backend(daemon, tokenOf('backend')), device: { server: wire.url, directory: newDirectory(t) } }
}

for (const [naming, userOf] of [['their subjects', subject => subject], ['other names', subject => `${subject}@example.com`]]) {
  test(`users who share a device keep their data apart, if the app calls them by ${naming}`, async t => {
    const { wire, tokenOf, backend, device } = await setUp(t)
    const random = new Random(t)
    const written = new Map(SUBJECTS.map(subject => [subject, []]))
    let present
    // Like a cookie, a token function answers for whoever is signed in now, even if a closed document of another asks.
    const kinds = {
      'a signed token': () => ({ token: tokenOf(present) }),
      'an opaque token': () => ({ token: sessionOf(present) }),
      'a function': () => ({ token: () => tokenOf(present) }),
      'a slow function': () => ({ token: () => sleep(1100).then(() => tokenOf(present)) }),
      'a function with opaque tokens': () => ({ token: async () => sessionOf(present) }),
      'a cookie': () => ({}),
    }

    async function useDevice(subject, kind, hasUser, isOnline) {
      const what = `${subject} with ${kind}, ${hasUser ? 'with' : 'without'} user, ${isOnline ? 'online' : 'offline'}`
      wire.disconnect()
      present = subject
      wire.cookie = kind === 'a cookie' ? sessionOf(subject) : undefined
      const options = { ...device, ...kinds[kind](), user: hasUser ? userOf(subject) : undefined }
      if (!hasUser && !['a signed token', 'a cookie'].includes(kind))
        return assert.rejects(openNotes(t, options), { code: 'user-required' }, what)
      const isGuest = !hasUser && kind === 'a cookie'
      const notes = random.oneIn(2) ? await openNotes(t, options) : undefined
      const docs = await Promise.all(SUBJECTS.map(nameOf).map(name => notes?.open(name) ?? openDoc(t, { ...options, name })))

      for (const [index, author] of SUBJECTS.entries()) {
        const shown = Object.keys(docs[index].toJSON())
        const published = Object.keys(await backend.read(nameOf(author)))
        const allowed = isGuest ? [] : author === subject ? shown : published
        assert.deepEqual(shown.filter(key => !allowed.includes(key)), [], `${what} sees edits of ${author}`)
        // Under another name than the subject, what was written with `user` and without it meets only once a daemon has answered.
        if (author === subject && hasUser && userOf(subject) === subject) assert.deepEqual(shown.sort(), written.get(subject).toSorted(), what)
      }
      const own = docs[SUBJECTS.indexOf(subject)]
      if (!isGuest) {
        const key = `edit-${written.get(subject).length}`
        written.get(subject).push(key)
        own.put(key, true)
      }
      if (isOnline) {
        wire.connect()
        own.retry()
        await (isGuest ? assert.rejects(own.whenSynced(), { code: 'user-required' }, what) : own.whenSynced())
      }
      wire.disconnect()
      await Promise.all([...docs, notes].map(it => it?.close()))
    }

    for (let session = 0; session < SESSIONS; session++) {
      await useDevice(random.pick(SUBJECTS), random.pick(Object.keys(kinds)), !random.oneIn(3), random.oneIn(2))
      if (random.oneIn(4)) device.directory = await restarted(t, device.directory)
    }
    for (const subject of SUBJECTS) {
      await useDevice(subject, 'a signed token', true, true)
      assert.deepEqual(Object.keys(await backend.read(nameOf(subject))).sort(), written.get(subject).toSorted(), `nothing of ${subject} is stranded`)
      assert.deepEqual([...new Set(await backend.authors(nameOf(subject)))], [subject])
    }
  })
}

test("an open document is not sent with the next user's cookie, and neither are its attachments", async t => {
  const { wire, backend, device } = await setUp(t)
  wire.cookie = sessionOf('ada')
  const doc = await openDoc(t, { ...device, user: 'Ada' })
  await doc.whenSynced()

  // The socket stays Ada's, but each upload is a request of its own.
  wire.cookie = sessionOf('bob')
  const before = wire.passed.down
  const file = await doc.attach(new Blob(['private']))
  await eventually(() => wire.passed.down > before + 100, true)
  wire.disconnect()
  doc.put('byAda', true)
  wire.connect()
  await assert.rejects(doc.whenSynced(), { code: 'wrong-user' })
  assert.deepEqual([await backend.read('notes/a'), await backend.fileStatus('notes/a', file)], [404, 404])

  wire.cookie = sessionOf('ada')
  doc.retry()
  await doc.whenSynced()
  assert.deepEqual([await backend.authors('notes/a'), await backend.fileStatus('notes/a', file)], [['ada'], 200])
})
