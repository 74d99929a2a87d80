// Tests release.py and the manual's npm commands without a build. Scripts stand in for the programs.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

const read = path => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
const { version } = JSON.parse(read('js/package.json'))
const HERE = `${process.platform}-${process.arch}`
const ELSEWHERE = process.platform === 'darwin' ? 'linux-x64' : 'darwin-arm64'
const PAGES = {
  'docs/installing.md': ['sync-daemon', 'crdt-fuzz'],
  'docs/apps/javascript/first-app.md': ['sync-daemon'],
}

/** Runs Python code that has release.py as `release`, and these arguments as `args`. */
function python(code, ...args) {
  const script = `import sys, release; from pathlib import Path; args = sys.argv[1:]; ${code}`
  const options = { cwd: new URL('..', import.meta.url), encoding: 'utf8', stdio: 'pipe' }
  return execFileSync('python3', ['-B', '-c', script, ...args], options).trim()
}

function folder(t) {
  const path = mkdtempSync(join(tmpdir(), 'release-'))
  t.after(() => rmSync(path, { recursive: true }))
  return path
}

/** Writes the npm packages of a program that prints its platform. */
function pack(t, name, platform, out) {
  const program = join(folder(t), name)
  writeFileSync(program, `#!/bin/sh\necho ${platform}\n`, { mode: 0o755 })
  const release = "release.Release(args[0], args[1], 'release', False, Path(args[2]), program.parent)"
  python(`program = Path(args[3]); release.pack_for_npm(${release}, program)`, version, platform, out, program)
}

/** The arguments of a page's commands that install the programs, for this platform. */
function commandsOf(page, platform) {
  const lines = read(page).match(/^npm install [^#\n]*<release>[^#\n]*/gm)
  return lines
    .filter(line => !line.includes(`sync-daemon-crdt-${version}`))
    .map(line => line.trim().replaceAll('<release>', './vendor').replaceAll('linux-x64', platform).split(' ').slice(1))
}

for (const [page, programs] of Object.entries(PAGES)) {
  test(`an app that follows ${page} on one platform installs and runs on another`, t => {
    const app = folder(t)
    const npm = (...args) => execFileSync('npm', [...args, '--offline', '--no-audit'], { cwd: app, stdio: 'pipe' })
    const run = name => spawnSync(join(app, 'node_modules/.bin', name), { encoding: 'utf8' })
    writeFileSync(join(app, 'package.json'), '{}')
    mkdirSync(join(app, 'vendor'))
    for (const name of programs) for (const platform of [ELSEWHERE, HERE]) pack(t, name, platform, join(app, 'vendor'))

    // With --force, npm accepts the other platform's build, as it does on that platform.
    for (const args of commandsOf(page, ELSEWHERE)) npm(...args, '--force')
    npm('ci')
    for (const name of programs) {
      const [, file, flag] = /Install (\S+\.tgz) .*`npm install (\S+)`/.exec(run(name).stderr)
      npm('install', flag, `./vendor/${file}`)
    }
    npm('ci')
    for (const name of programs) assert.equal(run(name).stdout, `${HERE}\n`)

    const { packages } = JSON.parse(readFileSync(join(app, 'package-lock.json')))
    for (const name of programs) {
      for (const platform of [ELSEWHERE, HERE]) assert.ok(packages[`node_modules/@sync-daemon/${name}-${platform}`].optional)
    }
  })
}

test('a program that needs a newer glibc is refused', { skip: process.platform !== 'linux' && 'needs Linux' }, () => {
  const check = limit => python('release.check_glibc(Path(args[0]), args[1])', '/bin/sh', limit)
  // As a string, this limit would be later than 2.17.
  assert.throws(() => check('2.9'), /sh needs glibc .*2\.\d\d.*; build it on a system with glibc 2\.9/)
  check('2.999')
})

test('a wheel whose library is replaced has a matching RECORD, and keeps its other files', t => {
  const [source, copy] = ['old.whl', 'new.whl'].map(name => join(folder(t), name))
  const files = {
    'app/lib.so': 'with symbols',
    'app/lib.so.txt': 'notes',
    'app-1.dist-info/RECORD': 'app/lib.so,sha256=old,12\napp/lib.so.txt,sha256=kept,5\napp-1.dist-info/RECORD,,\n',
  }
  const script = `import json, zipfile
with zipfile.ZipFile(args[0], 'w') as wheel:
    for name, text in json.loads(args[2]).items():
        wheel.writestr(name, text)
release.copy_wheel(Path(args[0]), Path(args[1]), 'app/lib.so', b'stripped')
with zipfile.ZipFile(args[1]) as wheel:
    print(json.dumps({name: wheel.read(name).decode() for name in wheel.namelist()}))`

  const hash = createHash('sha256').update('stripped').digest('base64url')
  assert.deepEqual(JSON.parse(python(script, source, copy, JSON.stringify(files))), {
    'app/lib.so': 'stripped',
    'app/lib.so.txt': 'notes',
    'app-1.dist-info/RECORD': `app/lib.so,sha256=${hash},8\napp/lib.so.txt,sha256=kept,5\napp-1.dist-info/RECORD,,\n`,
  })
})

test('the manual and the workflow have the glibc of release.py', () => {
  const glibc = python('print(release.GLIBC)')
  assert.ok(read('docs/installing.md').includes(`glibc ${glibc} or later`))
  const workflow = read('.github/workflows/release.yml')
  assert.match(workflow, /release\.py --portable/)
  const builds = workflow.match(/platform: linux.*/g)
  for (const build of builds) assert.ok(build.includes(`manylinux_${glibc.replace('.', '_')}_`), build)
})
