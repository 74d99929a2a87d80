// Whatever a daemon, a client or a command creates is private to its owner, even with a umask of 0.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, chownSync, existsSync, lstatSync, readdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { createVault } from '@sync-daemon/crdt/vault'
import { env } from '../../sync-daemon/tests/clients/support/daemon.mjs'
import { newDirectory, openDoc, openNotes, setTitle, test, visit } from './support/devices.mjs'
import { BINARY, Daemon, defer, until } from './support/index.mjs'
import { startApp } from './support/vaults.mjs'

process.umask(0)

/** Every other command must be run by the first test. */
const NOT_RUN = [
  // These only ask a daemon and print its answer.
  'watch', 'peers-retire', 'dropped-export', 'dropped-discard',
  // These are only in builds for this project's own tests.
  'soak', 'chaos',
]

const modeOf = path => (lstatSync(path).mode & 0o7777).toString(8)

/** A directory and all that is in it, with the status of each. It may change meanwhile. */
function* walk(path) {
  try {
    const status = lstatSync(path)
    yield [path, status]
    if (status.isDirectory()) for (const name of readdirSync(path)) yield* walk(join(path, name))
  } catch (error) {
    if (error.code !== 'ENOENT') throw error
  }
}

/** Lists directories again and again, so that it also sees temporary files. */
class Census {
  #roots
  #seen = new Set()
  #wrong = new Set()

  constructor(t, ...roots) {
    this.#roots = roots
    const timer = setInterval(() => this.#look(), 20)
    defer(t, () => clearInterval(timer))
    this.stop = () => clearInterval(timer)
  }

  #look() {
    for (const [path, status] of this.#roots.flatMap(root => walk(root).toArray())) {
      const mode = status.mode & 0o777
      this.#seen.add(path)
      // The shell creates these before the command runs, which tightens them before it writes.
      if (status.size === 0 && /\/(ticket|redirected\.backup)$/.test(path)) continue
      if (mode !== (status.isDirectory() ? 0o700 : 0o600)) this.#wrong.add(`${mode.toString(8)} ${path}`)
    }
  }

  /** Checks all modes so far. Each of `expected` must be part of a path, which shows that the test has reached that file. */
  assertPrivate(...expected) {
    this.#look()
    assert.deepEqual([...this.#wrong], [])
    assert.deepEqual(expected.filter(part => !this.#seen.values().some(path => path.includes(part))), [], 'never created')
  }
}

/** Runs programs whose working, home and temporary directories are one, and notes the commands of `sync-daemon`. */
class Shell {
  lines = []

  constructor(t) {
    this.home = newDirectory(t)
    this.env = { ...env, HOME: this.home, XDG_DATA_HOME: '', TMPDIR: this.home }
  }

  async exec(line) {
    const { stdout } = await promisify(execFile)('sh', ['-c', line], { cwd: this.home, env: this.env })
    return stdout.trim()
  }

  /** Runs each command in turn, and returns the output of the last. */
  async run(...commands) {
    let output
    for (const command of commands) {
      this.lines.push(command)
      output = await this.exec(`'${BINARY}' ${command}`)
    }
    return output
  }

  /** Whether a command, such as `peers-add`, was run. A group, such as `peers`, counts once one of its commands was. */
  hasRun(name) {
    return this.lines.some(line => `${line.replaceAll(' ', '-')}-`.startsWith(`${name}-`))
  }
}

/** Starts a daemon that has to create its data directory. */
async function start(t, ...args) {
  const daemon = await Daemon.create(t)
  rmSync(daemon.dataDir, { recursive: true })
  await daemon.start(args)
  return daemon
}

/** The URL of an identity provider's key set. */
async function serveKeySet(t) {
  const keys = [generateKeyPairSync('ed25519').publicKey.export({ format: 'jwk' })]
  const server = createServer((_, response) => response.end(JSON.stringify({ keys })))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => server.close().closeAllConnections())
  return `http://127.0.0.1:${server.address().port}/`
}

/** Gives everything the modes that earlier releases left with the usual umask. */
function loosen(root) {
  for (const [path, status] of walk(root)) chmodSync(path, status.isDirectory() ? 0o755 : 0o644)
}

async function useDocuments(shell) {
  await shell.run('put notes/a title=unmistakable spare=1', 'rm notes/a spare', 'add --type counter votes 1', 'get notes/a', 'docs', 'authors notes/a')
  await shell.run('put notes/b n=1', 'delete notes/b', 'reuse notes/b', 'dropped list', 'lock jobs/a -- true')
  await shell.run('versions create notes/a first', 'versions list notes/a', 'versions show notes/a first', 'versions diff notes/a first')
  await shell.run('versions restore notes/a first', 'versions delete notes/a first')
  // This editor keeps a copy of the temporary file, with its mode.
  shell.env.VISUAL = 'edit() { echo text >> "$1"; cp -p "$1" draft; }; edit'
  await shell.run('edit notes/a body')
  const hash = await shell.run('attachments put notes/a draft')
  await shell.run('attachments list notes/a', `attachments get notes/a ${hash} --output download`)
  await shell.run('export notes/ exports/native', 'export notes/ exports/json --format json', 'import exports/native')
}

async function useStores(shell) {
  await shell.run('backup named.backup', 'backup - > redirected.backup', 'compact', 'restore named.backup --data-dir parent/restored')
  for (const command of ['compact', 'new-identity', 'verify']) await shell.run(`${command} --data-dir parent/restored`)
}

async function useClients(t, shell, daemon) {
  const place = name => ({ server: daemon.url, directory: join(shell.home, name) })
  const use = async doc => {
    doc.put('file', await doc.attach(new Blob(['content'])))
    await doc.whenSynced()
  }
  const doc = await openDoc(t, place('node/document'))
  await use(doc)
  const notes = await openNotes(t, place('node/workspace'))
  await setTitle(notes, 'notes/c', 'Title')
  await visit(notes, 'notes/c', use)
  const { vault } = await createVault({ ...place('node/vault'), name: 'Ada' })
  defer(t, () => vault.close())
  await visit(vault, 'secret', use)
  for (const opened of [doc, notes, vault]) await opened.close()
  await useRustClients(t, shell, daemon)
}

async function useRustClients(t, shell, daemon) {
  await shell.exec(`SYNC_TO=${daemon.url} '${join(dirname(BINARY), 'examples', 'todo')}' rust/todo add milk`)
  const app = await startApp(t, daemon.url, join(shell.home, 'rust/vault'))
  app.enter('secret')
  await app.quit()
}

test('every file of a daemon, of each client and of each command is private', async t => {
  const shell = new Shell(t)
  await shell.run("access-token --keys keys --admin --write '*' --sub ada > token", 'public-key --keys new-keys')
  const guarded = await start(t, '--keys', join(shell.home, 'keys'), '--jwks', await serveKeySet(t), '--subject-quota', '* documents=100')
  const [home, laptop] = await Promise.all(['home', 'laptop'].map(name => start(t, '--name', name, '--pair-listen', '127.0.0.1:0')))
  const member = await start(t, '--mesh', '--cluster', 'modes')
  const daemons = [guarded, home, laptop, member]
  const census = new Census(t, shell.home, ...daemons.map(({ dataDir }) => dataDir))
  const to = daemon => `--to 127.0.0.1:${daemon.port}`

  Object.assign(shell.env, { SYNC_TO: `127.0.0.1:${guarded.port}`, SYNC_ACCESS_TOKEN: await shell.exec('cat token') })
  await useDocuments(shell)
  await shell.run('revoke --user eve', 'status', 'reload', 'completions bash')
  await useStores(shell)
  delete shell.env.SYNC_ACCESS_TOKEN

  await shell.run(`pair ${to(home)} > ticket`, `join ${to(laptop)} - < ticket`, `share ${to(home)} laptop --write news/a`, `unpair ${to(home)} laptop`)
  const other = await Daemon.start(t, '--mesh', '--cluster', 'modes')
  await shell.run(`peers add ${to(member)} ${laptop.url}`, `peers remove ${to(member)} ${laptop.url}`)
  await shell.run(`peers add ${to(member)} ${other.url}`, `peers list ${to(member)}`)
  await useClients(t, shell, home)

  await shell.run('make-trace --out trace.json.gz draft')
  await shell.run("demo --topology pair --trace trace.json.gz --script 'write n1 1' --quiet --keep kept/demo --report report.html")

  // A rebuild keeps the damaged database.
  await until('the quotas are saved', () => existsSync(join(guarded.dataDir, 'quota-owners.jsonl')))
  await guarded.stop()
  guarded.damage('unmistakable', 'unmistakeble')
  await guarded.start()
  await Promise.all(daemons.map(daemon => daemon.stop()))
  census.assertPrivate(
    'store.redb.damaged-1', 'store.log2', 'revocations.json', 'jwks-cache', 'devices.json', 'mesh.json', 'added-peers',
    'draft', 'download', 'exports/native/notes/a', 'exports/json/', 'named.backup', 'redirected.backup', 'parent/restored/store.redb',
    'sync-daemon-demo-', 'kept/demo/n1/', 'report.html', 'node/document/', 'node/workspace/', 'node/vault/', 'rust/todo/', 'rust/vault/device',
  )
  census.stop()

  await t.test('the manual pages are for everybody, and they name no command that was left out', async () => {
    await shell.run('man --dir man')
    const pages = readdirSync(join(shell.home, 'man'))
    assert.equal(modeOf(join(shell.home, 'man', pages[0])), '666')
    const commands = pages.flatMap(page => /^sync-daemon-(.+)\.1$/.exec(page)?.[1] ?? [])
    assert.deepEqual(commands.filter(name => !shell.hasRun(name) && !NOT_RUN.includes(name)), ['run'])
  })

  await t.test('the next start tightens what an earlier release has left open', async t => {
    const roots = [...daemons.map(({ dataDir }) => dataDir), ...['todo', 'vault'].map(name => join(shell.home, 'rust', name))]
    roots.forEach(loosen)
    await Promise.all(daemons.map(daemon => daemon.start()))
    await useRustClients(t, shell, home)
    new Census(t, ...roots).assertPrivate()
  })
})

test('a daemon tightens only what is its own, and says what remains open', async t => {
  const daemon = await Daemon.start(t)
  const inside = name => join(daemon.dataDir, name)
  const modesAfterStart = async (...paths) => {
    await daemon.restart()
    return paths.map(modeOf)
  }

  // A directory like /tmp, and a volume with an fsGroup.
  for (const mode of [0o1777, 0o2775]) {
    loosen(daemon.dataDir)
    chmodSync(daemon.dataDir, mode)
    assert.deepEqual(await modesAfterStart(daemon.dataDir, inside('store.redb')), [mode.toString(8), '600'])
  }
  assert.doesNotMatch(daemon.log, /private/)

  // A project's directory, and a log on another disk.
  await daemon.stop()
  const elsewhere = join(newDirectory(t), 'log')
  writeFileSync(inside('store.js'), '')
  loosen(daemon.dataDir)
  renameSync(inside('store.log2'), elsewhere)
  symlinkSync(elsewhere, inside('store.log2'))
  assert.deepEqual(await modesAfterStart(daemon.dataDir, inside('store.js'), elsewhere, inside('store.log')), ['755', '644', '644', '600'])
  assert.match(daemon.log, /store\.log2 private.*symbolic link/)

  await t.test('a volume of another user', { skip: process.getuid() !== 0 && 'only root can give files away' }, async () => {
    rmSync(inside('store.js'))
    chmodSync(inside('store.redb'), 0o660)
    for (const path of [daemon.dataDir, inside('store.redb')]) chownSync(path, 65_534, 0)
    assert.deepEqual(await modesAfterStart(daemon.dataDir, inside('store.redb')), ['755', '660'])
    assert.match(daemon.log, /store\.redb private.*another user/)
  })
})
