// Writes the sample with the daemon that SYNC_DAEMON names; see README.md.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { connectRepo, savedOnServer } from '../../clients/support/automerge.mjs'
import { daemonWithKeys } from '../../clients/support/daemon.mjs'
import { hocuspocus, saved } from '../../clients/support/yjs.mjs'

const here = name => join(import.meta.dirname, name)

test('write the sample', async t => {
  const { daemon, keys, sign } = await daemonWithKeys(t)
  await daemon.stop('SIGTERM')
  await daemon.start(['--keys', keys, '--retention', 'notes/=36500d'])
  const [ada, bob] = ['ada', 'bob'].map(sub => sign({ sub, write: ['*'] }))
  const admin = execFileSync(daemon.binary, ['access-token', '--keys', keys, '--admin', '--write', '*'], { encoding: 'utf8' }).trim()
  const run = (token, ...words) => daemon.command(...words, '--access-token', token)
  const call = async (method, path, body) => {
    const headers = { authorization: `Bearer ${admin}`, ...body && { 'content-type': 'application/json' } }
    const response = await fetch(`http://127.0.0.1:${daemon.port}/v1/${path}`, { method, headers, body: JSON.stringify(body) })
    assert.ok(response.ok, `${path}: ${response.status}`)
    return response.json().catch(() => undefined)
  }
  const type = async (token, edit) => {
    const client = hocuspocus(t, daemon, 'page', { token })
    await saved(client)
    edit(client.doc.getText('text'))
    await saved(client)
    client.close()
  }

  await run(ada, 'put', 'notes/a', 'city=Zürich', 'count=3')
  await run(ada, 'edit', 'notes/a', 'body', '--append', 'in the tables')
  await run(ada, 'add', '--type', 'counter', 'likes/a', '5')
  await run(bob, 'add', '--type', 'set', 'tags/a', 'red', 'green')
  for (const name of ['notes/deleted', 'notes/deleted-in-log']) await run(bob, 'put', name, 'secret=gone')
  await run(bob, 'delete', 'notes/deleted')
  await type(ada, text => text.insert(0, 'a draft in the tables'))
  const client = await connectRepo(t, { url: `${daemon.url}/automerge-repo?access_token=${ada}&path=` }, { enableRemoteHeadsGossiping: true })
  const board = client.repo.create({ cards: ['in the tables'] })
  await savedOnServer(client, board)
  for (const name of ['notes/a', 'yjs/page', board.url]) await call('POST', `versions/${name}`, { name: 'first' })
  await run(admin, 'revoke', '--user', 'eve')
  const { fence } = await call('POST', 'lease/jobs/mail?holder=bob&ttl=60')
  await call('DELETE', `lease/jobs/mail?fence=${fence}`)

  // With a period, the daemon would move the log into the tables by itself.
  await daemon.stop('SIGTERM')
  await daemon.start(['--keys', keys])
  await run(bob, 'put', 'notes/a', 'count=4')
  await run(bob, 'put', 'notes/log', 'only=log')
  await run(bob, 'add', 'likes/a', '2')
  await type(bob, text => {
    text.delete(0, 8)
    text.insert(text.length, ' and in the log')
  })
  board.change(doc => { doc.cards.push('in the log') })
  await savedOnServer(client, board)
  await call('POST', 'versions/notes/a', { name: 'second' })
  const lease = await call('POST', 'lease/jobs/mail?holder=ada&ttl=60')

  const names = ['notes/a', 'notes/log', 'likes/a', 'tags/a', 'yjs/page', board.url]
  const versioned = ['notes/a', 'yjs/page', board.url]
  const paths = [...names.flatMap(name => [`doc/${name}`, `authors/${name}`]), ...versioned.map(name => `versions/${name}`), 'revocations']
  const answers = {}
  for (const path of paths) answers[path] = await call('GET', path)
  // A deletion is moved into the tables a second later, so it comes last.
  await run(bob, 'delete', 'notes/deleted-in-log')
  await run(admin, 'backup', here('backup.bin'))
  await daemon.stop('SIGKILL')

  writeFileSync(here('answers.json'), `${JSON.stringify({ board: board.url, fence: lease.fence, answers }, null, 2)}\n`)
  mkdirSync(here('data'))
  assert.ok(!readFileSync(join(daemon.dataDir, 'store.redb')).includes('notes/log'), 'the log has been moved into the tables')
  for (const file of readdirSync(daemon.dataDir)) {
    writeFileSync(here(`data/${file}.gz`), gzipSync(readFileSync(join(daemon.dataDir, file)), { level: 9 }))
  }
})
