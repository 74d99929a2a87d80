// What every language must do, with a real daemon and a JavaScript client.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually, newDirectory, range, test } from '../../js/tests/support/devices.mjs'
import { BINARY, Daemon, daemonWithKeys, Relay, until } from '../../js/tests/support/index.mjs'
import { LANGUAGES, NAME, spawnApp, startApp, startWeb } from './apps.mjs'

/** `sample.json` as JavaScript has it. */
const SAMPLE = {
  nothing: null,
  when: new Date(Date.UTC(2030, 0, 31, 12, 30, 0, 250)).toISOString(),
  bytes: new Uint8Array([0, 1, 255]),
  whole: 2,
  infinite: -Infinity,
  big: 2n ** 53n + 1n,
  emoji: '👩‍👩‍👧 e\u0301',
  likeTag: { $bytes: '00' },
}

const idsOf = cards => cards.map(({ id }) => id)
const fails = (call, kind, message = /./) => assert.rejects(call, { kind, message })

/** A daemon, the app and a JavaScript client. `sync` returns when each has the edits of the other. */
async function pair(t, language) {
  const daemon = await Daemon.start(t)
  const app = await startApp(t, language, { server: daemon.url })
  const { doc, board } = await startWeb(t, daemon.url)
  let barriers = 0
  async function sync() {
    // JavaScript writes a mark after its edits, so an app that sees the mark has those too.
    const mark = `mark ${barriers++}`
    await app.waitSynced()
    doc.put('mark', mark)
    await doc.whenSynced()
    await until('the app has the edits', async () => (await app.getString('/mark').catch(() => {})) === mark)
    const summary = summaryOf(await daemon.get(NAME))
    await eventually(() => summaryOf(doc.toJSON()), summary)
  }
  return { daemon, app, doc, board, sync }
}

/** The parts of a board that JSON shows alike in the daemon and in JavaScript. */
function summaryOf({ title = '', clicks = 0, todo = [], done = [], tags = [], sample }) {
  const cards = list => list.map(({ id, title, notes, votes, photo }) => [id, title, notes, votes, photo?.hash])
  return [title, clicks, cards(todo), cards(done), tags, Boolean(sample)]
}

for (const language of LANGUAGES) describe(language, { concurrency: 2 }, () => {
  test('offline edits survive a restart, and merge with those of JavaScript', async t => {
    const [daemon, directory] = [await Daemon.create(t), newDirectory(t)]
    const offline = await startApp(t, language, { directory, server: daemon.url })
    await offline.add('tent', 'green')
    await offline.vote('tent')
    await offline.tag('trip')
    await offline.waitStored()
    assert.deepEqual(await offline.status(), {
      isStored: true, isUnsent: true, isSynced: false, isDeleted: false, needsToken: false, canWrite: null, refusal: null,
    })
    assert.equal((await offline.clientStatus()).isConnected, false)
    assert.equal((await offline.clientStatus()).unsentEdits, 3)
    await offline.kill()

    await daemon.start()
    const { board } = await startWeb(t, daemon.url)
    board.at('tags').add('web')
    const app = await startApp(t, language, { directory, server: daemon.url })
    await app.waitStatus('isSynced', true)
    await eventually(() => idsOf(board.get('todo')), ['tent'])
    board.at('todo').at(0).at('votes').add(10)
    await app.vote('tent')
    const tent = { id: 'tent', title: '', notes: 'green', votes: 12, pinned: false }
    await eventually(() => app.get(), { title: '', clicks: 0, todo: [tent], done: [], tags: ['trip', 'web'] })
  })

  test('a slow update of 1,000 cards runs once while 20 people type, and reverts nothing', async t => {
    const { daemon, app, board, sync } = await pair(t, language)
    await app.addMany(1000)
    await sync()
    const typists = await Promise.all(range(20).map(() => startWeb(t, daemon.url)))
    await Promise.all(typists.map(({ doc }) => doc.whenSynced()))

    let isUpdating = true
    const typing = typists.map(async ({ board, doc }, index) => {
      let typed = ''
      while (isUpdating) {
        const letter = String.fromCharCode(97 + (typed.length % 26))
        board.at('todo').at(index).at('notes').insert(typed.length, letter)
        typed += letter
        await sleep(100)
      }
      await doc.whenSynced()
      return typed
    })
    try {
      for (let round = 0; round < 3; round++) assert.equal(await app.voteSlowly('c0', 300), 1)
    } finally {
      isUpdating = false
    }
    const typed = await Promise.all(typing)
    await sync()
    const cards = board.get('todo')
    assert.deepEqual(cards.slice(0, 20).map(({ notes }) => notes), typed)
    assert.deepEqual([cards.length, cards[0].votes], [1000, 3])
  })

  test('the updates of ten threads all count', async t => {
    const app = await startApp(t, language)
    await app.click(10, 20)
    assert.equal((await app.get()).clicks, 200)
  })

  test('an older app keeps the fields and the records that it cannot read, and writes no default', async t => {
    const { app, doc, board, sync } = await pair(t, language)
    board.at('todo').push({ id: 'old', state: 'archived', notes: 'keep me' })
    board.at('todo').push({ id: 'tent', color: 'red', notes: 'big' })
    await sync()
    assert.deepEqual(idsOf((await app.get()).todo), ['tent'])
    assert.equal(await app.hidden(), 1)

    const notes = board.at('todo').at(1).at('notes')
    const [old, tent] = doc.toJSON().todo
    await app.rename('tent', 'Tent')
    await app.finish('tent')
    notes.insert(3, ' tent')
    await sync()
    assert.deepEqual(doc.toJSON().todo, [old])
    assert.deepEqual(doc.toJSON().done, [{ ...tent, title: 'Tent', notes: 'big tent' }])
  })

  test('an appended card has its shape, and the default of a new counter counts once', async t => {
    const { daemon, app, doc, sync } = await pair(t, language)
    const other = await startApp(t, language, { server: daemon.url })
    await app.append('tent')
    await other.append('stove')
    await eventually(async () => idsOf((await other.get()).todo).sort(), ['stove', 'tent'])
    await other.suspend()
    assert.deepEqual([await app.addToStock('tent', -1), await other.addToStock('tent', -2)], [9, 8])
    await Promise.all([app.vote('tent'), other.vote('tent')])
    await other.resume()
    await other.waitSynced()
    await sync()
    const { stock, votes } = doc.toJSON().todo.find(({ id }) => id === 'tent')
    assert.deepEqual([stock, votes], [7, 2])
  })

  test('null, dates, bytes, floats, large integers and emoji are written as in JavaScript', async t => {
    const { app, doc, sync } = await pair(t, language)
    await app.writeSample()
    await sync()
    assert.deepEqual(doc.get('sample'), SAMPLE)
  })

  test('they are read as in JavaScript, also with an absent key and another form of a date', async t => {
    const { app, doc, sync } = await pair(t, language)
    await sync()
    const withoutNull = Object.fromEntries(Object.entries(SAMPLE).filter(([, value]) => value !== null))
    const times = ['2030-01-31T13:30:00.25+01:00', Date.parse(SAMPLE.when)]
    for (const sample of [SAMPLE, withoutNull, ...times.map(when => ({ ...SAMPLE, when }))]) {
      doc.put('sample', sample)
      await sync()
      assert.equal(await app.hasSample(), true)
      await app.setTitle(String(sample.when))
      await sync()
      assert.deepEqual(doc.get('sample'), sample)
    }
    doc.put('sample', { ...SAMPLE, big: 2n ** 53n })
    await sync()
    assert.equal(await app.hasSample(), false)
  })

  test('a string that differs only in its normal form is a change', async t => {
    const { app, board, sync } = await pair(t, language)
    await app.watchTitles()
    for (const title of ['caf\u00e9', 'cafe\u0301']) {
      await app.setTitle(title)
      await eventually(async () => (await app.seenTitles()).titles.at(-1), title)
    }
    await sync()
    assert.equal(board.get('title'), 'cafe\u0301')
  })

  test('keys land where they were typed, while others type, the card moves and an input method composes', async t => {
    const { app, board, sync } = await pair(t, language)
    await app.add('tent', '🦊 tent 👋')
    await sync()
    await app.openField('tent')
    const notes = board.at('todo').at(0).at('notes')

    // The box takes no changes while it composes.
    await app.typeAfter('tent', 'k')
    notes.insert(0, '🐻 and ')
    board.reconcile({ ...board.toJSON(), todo: [], done: board.get('todo') })
    await sync()
    await app.typeAtCaret('a')
    await app.typeAfter('👋', '!')
    assert.equal(await app.takeChanges(), '🐻 and 🦊 tentka 👋!')

    await sync()
    notes.insert(2, '🐻')
    await app.waitBox('🐻🐻 and 🦊 tentka 👋!')
    await app.typeAtCaret('?')
    await eventually(() => board.get('done')[0].notes, '🐻🐻 and 🦊 tentka 👋!?')
  })

  test('a form keeps what has arrived while it was open, and names the overlaps', async t => {
    const { app, board, sync } = await pair(t, language)
    await app.add('depot', 'Visited.')
    await app.openForm('depot')
    await sync()
    board.at('todo').at(0).at('notes').insert(8, ' No gas.')
    board.at('todo').at(0).at('votes').add(1)
    await sync()
    assert.deepEqual(await app.saveForm('North', 'Visited twice.'), ['/notes'])
    assert.deepEqual((await app.get()).todo, [{ id: 'depot', title: 'North', notes: 'Visited twice. No gas.', votes: 1, pinned: false }])
  })

  test('undo takes back only this device\'s steps, and the trash keeps the edits of others', async t => {
    const { app, board, sync } = await pair(t, language)
    await app.setTitleWithoutUndo('Imported')
    assert.deepEqual(await app.menu(), { canUndo: false, canRedo: false })
    board.at('todo').push({ id: 'tent', color: 'red' })
    await sync()
    await app.vote('tent')
    await app.stopCapturing()
    await app.rename('tent', 'Tent')
    board.at('todo').at(0).at('votes').add(10)
    await sync()
    assert.deepEqual([await app.undo(), await app.undo(), await app.undo(), await app.redo()], [true, true, false, true])
    assert.deepEqual(await app.menu(), { canUndo: true, canRedo: true })

    const notes = board.at('todo').at(0).at('notes')
    await app.openField('tent')
    await app.suspend()
    await app.remove('tent')
    notes.insert(0, 'late')
    await app.resume()
    await sync()
    await fails(app.typeAtCaret('x'), 'notFound')
    await fails(app.vote('tent'), 'notFound', /tent/)
    const [{ origin, deletedAt }] = await app.trash()
    assert.equal(origin, '/todo')
    assert.ok(Math.abs(deletedAt - Date.now()) < 3_600_000)
    await app.restoreLatest()
    await sync()
    const { title, notes: text, votes, color } = board.get('todo')[0]
    assert.deepEqual([board.get('title'), title, text, votes, color], ['Imported', '', 'late', 11, 'red'])

    await app.remove('tent')
    assert.equal(await app.emptyTrash(), 1)
    assert.deepEqual(await app.trash(), [])
  })

  test('presence and carets cross in both directions', async t => {
    const { daemon, app, doc, board, sync } = await pair(t, language)
    await app.add('tent', '🦊 ')
    await app.openField('tent')
    await app.typeAfter('🦊 ', 'tent')
    await app.typeAfter('🦊', '👋')
    await sync()
    await app.showCaret('Ada')
    const notes = board.at('todo').at(0).at('notes')
    const ada = await until('Ada is there', () => [...doc.presence.peers().values()].find(({ name }) => name === 'Ada'))
    assert.equal(notes.position(ada.cursor), '🦊👋'.length)

    // A state of another form must not hide the others.
    const { doc: stranger } = await startWeb(t, daemon.url)
    stranger.presence.update({ name: 7 })
    doc.presence.update({ name: 'Bob', cursor: notes.cursor('🦊👋 te'.length) })
    assert.equal(await app.waitCaret('Bob'), '🦊👋 te')
    await app.leave()
    await until('Ada has left', () => ![...doc.presence.peers().values()].some(({ name }) => name === 'Ada'))
  })

  test('attachments cross in both directions', async t => {
    const { app, doc, board, sync } = await pair(t, language)
    const [file, copy] = ['photo.png', 'copy.png'].map(name => join(newDirectory(t), name))
    const [mine, theirs] = [randomBytes(300_000), randomBytes(1000)]
    writeFileSync(file, mine)
    await app.add('tent', '')
    await app.attach('tent', file)
    await sync()
    const blob = await doc.attachment(board.get('todo')[0].photo)
    assert.deepEqual([blob.type, Buffer.from(await blob.arrayBuffer())], ['image/png', mine])

    const reference = await doc.attach(new Blob([theirs], { type: 'image/gif' }))
    board.at('todo').at(0).put('photo', reference)
    await sync()
    assert.deepEqual(await app.download('tent', copy), { size: 1000, type: 'image/gif' })
    assert.deepEqual(readFileSync(copy), theirs)
    await app.finish('tent')
    await sync()
    assert.deepEqual(board.get('done')[0].photo, reference)
    await fails(app.attach('tent', `${file}.missing`), 'storage')
  })

  test('documents are created, listed on a new device, forgotten and deleted', async t => {
    const { url: server } = await Daemon.start(t)
    const first = await startApp(t, language, { server })
    for (const name of ['trips/b', 'trips/a']) {
      await first.create(name, `Plan of ${name}`)
      await first.waitSynced()
    }
    await fails(first.create('trips/a', 'again'), 'exists')

    const second = await startApp(t, language, { server })
    await second.open('trips/b')
    await second.waitSynced()
    await fails(second.forget('trips/b'), 'busy')
    await second.closeDocument()
    await second.forget('trips/b')
    assert.deepEqual(await second.list('trips/'), [])
    await second.subscribe('trips/')
    assert.deepEqual(await second.list('trips/'), ['trips/a', 'trips/b'])

    assert.equal(await second.delete('trips/a'), true)
    assert.deepEqual(await second.list('trips/'), ['trips/b'])
    await first.waitStatus('isDeleted', true)
    assert.equal((await first.get()).title, 'Plan of trips/a')
    await fails(first.setTitle('late'), 'deleted')
    assert.equal(await first.reuseName('trips/a'), true)
    await eventually(async () => (await first.get()).title, '')
  })

  test('unsent edits of a document that somebody has deleted can be recovered', async t => {
    const { url: server } = await Daemon.start(t)
    const [app, colleague] = [await startApp(t, language, { server }), await startApp(t, language, { server })]
    await colleague.setTitle('shared')
    await eventually(async () => (await app.get()).title, 'shared')
    await app.suspend()
    await app.setTitle('an afternoon of work')
    await app.closeDocument()
    await colleague.delete(NAME)
    await colleague.subscribe('boards/')

    await app.resume()
    await until('the deletion has arrived', async () => (await app.list('boards/')).length === 0)
    assert.deepEqual(await app.takeDroppedCopies(), [{ name: NAME, title: 'an afternoon of work' }])
    assert.deepEqual(await app.takeDroppedCopies(), [])
  })

  test('bad input is an error of the language, and writes nothing', async t => {
    const app = await startApp(t, language)
    await app.add('tent', '🦊')
    await app.openField('tent')
    const before = await app.get()
    assert.equal(await app.failInUpdate(), true)
    await fails(app.open(''), 'invalid')
    await fails(app.openWithText('boards/b', 'title'), 'invalid', /slash/)
    await fails(app.openWithText('boards/b', '/clicks'), 'invalid', /clicks/)
    await fails(app.openWithText(NAME, '/title'), 'invalid', /another shape/)
    await fails(app.getString('/clicks'), 'invalid')
    await fails(app.getString('/todo/0/title'), 'invalid', /by its id/)
    await fails(app.getString('/nothing'), 'notFound', /nothing/)
    await fails(app.replace(-1, 0, 'x'), 'invalid')
    await fails(app.replace(0, 3, 'x'), 'invalid')
    // Python's positions are never inside a character, and Swift's strings have no half of one.
    if (language !== 'python') await fails(app.replace(1, 1, 'x'), 'invalid')
    if (language !== 'swift') await fails(app.setLoneSurrogate(), 'invalid')
    assert.deepEqual(await app.get(), before)

    await app.setTitle('still works')
    await app.close()
    await app.close()
    await fails(app.setTitle('too late'), 'closed')
    await fails(app.open('boards/b'), 'closed')
    await fails(spawnApp(t, language).start(newDirectory(t), 'ftp://no', null, null, null), 'invalid', /ftp:/)
  })

  test('a stream\'s loop and an update\'s closure can read, edit and close', async t => {
    const { app, board } = await pair(t, language)
    await app.watchTitles()
    board.put('title', 'ping')
    await eventually(() => board.get('title'), 'pong')
    board.put('title', 'close')
    await eventually(async () => (await app.seenTitles()).hasEnded, true)
    await fails(app.get(), 'closed')

    await app.open(NAME)
    assert.deepEqual(await app.reenter(), { read: 'close', wasBusy: true })
    await eventually(() => board.get('title'), 'outer')

    await app.open(NAME)
    await app.watchTitles()
    await eventually(() => app.seenTitles(), { titles: ['outer'], hasEnded: false })
    await app.close()
    await eventually(async () => (await app.seenTitles()).hasEnded, true)
  })

  test('a wait can be cancelled offline, and a cancelled call is whole or absent', async t => {
    const app = await startApp(t, language, { server: (await Daemon.create(t)).url })
    await app.setTitle('unsent')
    assert.equal(await app.cancelWaits(), 2)
    for (const name of range(10).map(index => `boards/${index}`)) {
      await app.cancelCreate(name, 'whole')
      await app.open(name)
      const { title, clicks } = await app.get()
      assert.equal(clicks, title === 'whole' ? 1 : 0)
    }
  })

  test('after a suspend, a kill loses nothing', async t => {
    const directory = newDirectory(t)
    const app = await startApp(t, language, { directory })
    await app.addMany(50)
    await app.suspend()
    await app.kill()
    assert.equal((await (await startApp(t, language, { directory })).get()).todo.length, 50)
  })

  test('a resume replaces a silent link, and undo still works', async t => {
    const daemon = await Daemon.start(t)
    const relay = await Relay.start(t, daemon)
    const app = await startApp(t, language, { server: relay.url })
    const { board, doc } = await startWeb(t, daemon.url)
    await app.setTitle('mine')
    await app.waitSynced()
    relay.stall()
    board.at('tags').add('meanwhile')
    await doc.whenSynced()

    await app.resume()
    // The dead link itself would be noticed after 45 seconds.
    const deadline = Date.now() + 30_000
    await eventually(async () => (await app.get()).tags, ['meanwhile'])
    assert.ok(Date.now() < deadline)
    assert.equal(await app.undo(), true)
    await eventually(() => board.get('title'), '')
  })

  test('a token is fetched at first, after a failure, and when it has expired during a suspend', async t => {
    const { daemon, keys, sign } = await daemonWithKeys(t)
    const tokenFile = join(newDirectory(t), 'token')
    const app = await startApp(t, language, { server: daemon.url, tokenFile })
    await app.setTitle('before the login')
    await app.waitStatus('needsToken', true)

    const shortToken = () => execFileSync(BINARY, ['access-token', '--keys', keys, '--write', '*', '--for', '3s'])
    await until('a short token has worked', async () => {
      writeFileSync(tokenFile, shortToken())
      return (await app.status()).isSynced
    }, 200)
    await app.suspend()
    await app.setTitle('while suspended')
    await sleep(3500)
    writeFileSync(tokenFile, sign({ read: ['*'] }))
    await app.resume()
    await app.waitStatus('canWrite', false)
    await fails(app.waitSynced(), 'refused', /may not write/)
  })

  test('a viewer has nothing to send, and a wait for refused edits fails', async t => {
    const { daemon, sign } = await daemonWithKeys(t)
    const tokenFile = join(newDirectory(t), 'token')
    writeFileSync(tokenFile, sign({ read: ['boards/*'] }))
    const app = await startApp(t, language, { server: daemon.url, tokenFile })
    await app.open('secrets/a')
    await app.subscribe('boards/')
    await app.closeDocument()
    await app.forget('secrets/a')
    await app.open(NAME)
    assert.deepEqual(await app.clientStatus(), { isConnected: true, unsentEdits: 0, error: null })
    await app.setTitle('not allowed')
    await fails(app.subscribe('boards/'), 'refused', /may not write/)
  })

  test("a user neither sees nor sends another's edits, and a log-out asks before it drops some", async t => {
    const { daemon, sign } = await daemonWithKeys(t)
    const [directory, tokenFile] = [newDirectory(t), join(newDirectory(t), 'token')]
    const signIn = user => {
      writeFileSync(tokenFile, sign({ sub: user, write: ['*'] }))
      return startApp(t, language, { directory, server: daemon.url, tokenFile, user })
    }
    const offline = await startApp(t, language, { directory, user: 'ada' })
    await offline.setTitle('by Ada')
    await fails(offline.logOut(false), 'busy', /boards\/a/)
    await offline.close()
    await fails(spawnApp(t, language).start(directory, null, null, null, null), 'invalid', /as `user`/)

    const bob = await signIn('bob')
    await bob.waitSynced()
    assert.equal((await bob.get()).title, '')
    await bob.suspend()
    await bob.setTitle('by Bob')
    await bob.logOut(true)
    await fails(bob.get(), 'closed')

    const ada = await signIn('ada')
    await ada.waitSynced()
    assert.equal((await ada.get()).title, 'by Ada')
    await ada.logOut(false)
    const returned = await startApp(t, language, { directory, user: 'ada' })
    assert.equal((await returned.get()).title, '')
  })

  test('a second client on a directory is refused, in the same process and in another', async t => {
    const directory = newDirectory(t)
    const [app, other] = [await startApp(t, language, { directory }), spawnApp(t, language)]
    await fails(app.startSecond(directory), 'busy', /another client/)
    await fails(other.startSecond(directory), 'busy', /another client/)
    await app.close()
    await app.startSecond(directory)
    await other.startSecond(directory)
  })

  test('wss:// works with the app\'s own authority and no roots of the system', async t => {
    const folder = newDirectory(t)
    const [key, authority] = ['key.pem', 'cert.pem'].map(name => join(folder, name))
    execFileSync('openssl', [
      'req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', key, '-out', authority, '-days', '2',
      '-subj', '/CN=test', '-addext', 'subjectAltName=IP:127.0.0.1', '-addext', 'basicConstraints=CA:FALSE',
    ], { stdio: 'ignore' })
    const daemon = await Daemon.start(t, '--tls-cert', authority, '--tls-key', key)
    const server = daemon.url.replace('ws:', 'wss:')
    const env = { SSL_CERT_FILE: join(folder, 'none'), SSL_CERT_DIR: join(folder, 'none') }

    const trusting = await startApp(t, language, { server, authority, env })
    await trusting.setTitle('secret')
    await trusting.waitSynced()
    const other = await startApp(t, language, { server, env })
    assert.match(await until('the certificate is refused', async () => (await other.clientStatus()).error), /certificate/)
  })

  test('an app ends while its client is open', async t => {
    const { app } = await pair(t, language)
    await app.watchTitles()
    await app.setTitle('last words')
    assert.equal(await app.exit(), 0)
  })
})

test('all languages edit one board at once', async t => {
  const { url: server } = await Daemon.start(t)
  const { board } = await startWeb(t, server)
  const apps = await Promise.all(LANGUAGES.map(language => startApp(t, language, { server })))
  await apps[0].add('tent', '🦊')
  await apps[0].writeSample()
  for (const app of apps) {
    await eventually(() => app.hasSample(), true)
    await app.openField('tent')
  }
  await Promise.all(apps.map(async (app, index) => {
    await app.typeAfter('🦊', '<')
    for (const letter of LANGUAGES[index]) {
      await app.takeChanges()
      await app.typeAtCaret(letter)
      await app.vote('tent')
    }
  }))
  await eventually(() => board.get('todo')[0]?.votes, LANGUAGES.join('').length)
  const { notes } = board.get('todo')[0]
  assert.deepEqual(notes.split('<').sort(), [...LANGUAGES, '🦊'].sort())
  for (const app of apps) await app.waitBox(notes)
})
