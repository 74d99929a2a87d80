// Runs the kit on the apps of docs/fuzzing and boards.mjs. It needs CRDT_FUZZ_BIN.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { fileURLToPath } from 'node:url'

const HERE = fileURLToPath(new URL('.', import.meta.url))
const ROOT = join(HERE, '../../../..')
const PROGRAM = process.env.CRDT_FUZZ_BIN ?? 'crdt-fuzz'
const BOARDS = join(HERE, 'boards.mjs')
const TWO_COLUMNS = /BrokenInvariant: no card is in two columns/

const project = mkdtempSync(join(tmpdir(), 'crdt-fuzz-apps-'))
after(() => rmSync(project, { recursive: true }))
installPackages()
const examples = writeExamples()

/** Lays out a user's project, in which the manifest of the npm package resolves 'crdt-fuzz/apps'. */
function installPackages() {
  const modules = join(project, 'node_modules')
  mkdirSync(join(modules, 'crdt-fuzz'), { recursive: true })
  copyFileSync(join(ROOT, 'dist/npm/crdt-fuzz.json'), join(modules, 'crdt-fuzz/package.json'))
  copyFileSync(join(HERE, 'crdt-fuzz-apps.mjs'), join(modules, 'crdt-fuzz/crdt-fuzz-apps.mjs'))
  for (const name of ['yjs', 'loro-crdt', '@automerge']) symlinkSync(join(HERE, 'node_modules', name), join(modules, name))
  mkdirSync(join(modules, '@sync-daemon'))
  symlinkSync(join(ROOT, 'js'), join(modules, '@sync-daemon/crdt'))
  writeFileSync(join(project, 'crdt-fuzz.mjs'), execFileSync(PROGRAM, ['adapter', 'javascript']))
}

/** Writes each board of the manual to the file that its first line names, and returns their code. */
function writeExamples() {
  const pages = ['apps', 'classes'].map((name) => readFileSync(join(ROOT, `docs/fuzzing/${name}.md`), 'utf8'))
  const blocks = [...pages.join('').matchAll(/^```js\n\/\/ (\S+)\n(.*?)^```/gms)]
  for (const [, file, code] of blocks) writeFileSync(join(project, file), code)
  return blocks.map(([, , code]) => code)
}

/** No limit of time decides the result: the seed is fixed, and nothing is shrunk. @param {string} file @param {string} name */
function fuzz(file, name) {
  // That fault is the rarest, and must still be found after the kit has changed its schedules.
  const schedules = name === 'YjsBoardWithUndo' ? '100' : '25'
  const options = ['--quiet', '--fresh', '--seed', '1', '--schedules', schedules, '--threads', '1', '--shrink-for', '0', '--timeout', '10m']
  const command = ['external', ...options, '--', process.execPath, 'crdt-fuzz.mjs', file, name]
  const { status, stdout, stderr } = spawnSync(PROGRAM, command, { cwd: project, encoding: 'utf8', maxBuffer: 1 << 28 })
  return { status, report: stdout + stderr }
}

test('each board of the manual has at most 15 lines', () => {
  assert.equal(examples.length, 5)
  for (const code of examples) assert.ok(code.trim().split('\n').length <= 15, code)
})

for (const [file, name] of [
  ['yjs-mended-board.mjs', 'Board'],
  ['doc-board.mjs', 'Board'],
  [BOARDS, 'YjsList'],
  [BOARDS, 'AutomergeBoard'],
  [BOARDS, 'LoroBoard'],
  [BOARDS, 'DocBoard'],
  [BOARDS, 'RepairingBoard'],
]) {
  test(`${file === BOARDS ? name : file} passes`, () => {
    const { status, report } = fuzz(file, name)
    assert.equal(status, 0, report)
  })
}

for (const [file, name, error, command] of [
  ['yjs-board.mjs', 'Board', TWO_COLUMNS, /\["move","todo","[ab]","/],
  ['automerge-board.mjs', 'Board', TWO_COLUMNS, /\["move","todo","[ab]","/],
  ['loro-board.mjs', 'Board', TWO_COLUMNS, /\["move","todo","[ab]","/],
  [BOARDS, 'WrongDocBoard', TWO_COLUMNS, /\["move","todo","[ab]","/],
  [BOARDS, 'YjsBoardWithUndo', /BrokenInvariant: each card is in one column/, /\["undo"\]/],
  [BOARDS, 'ForgetfulYjsList', /BrokenRedo: the view was/, /redo"\]/],
  [BOARDS, 'LoroOutline', /BrokenRedo: the view was/, /redo"\]/],
]) {
  test(`the fault of ${file === BOARDS ? name : file} is found`, () => {
    const { status, report } = fuzz(file, name)
    assert.equal(status, 1, report)
    assert.match(report, error)
    assert.match(report, command)
  })
}

test('the report has the message of a mistake in the class', () => {
  const code = "import * as Y from 'yjs'\nimport { yjsApp } from 'crdt-fuzz/apps'\nexport class Idle extends yjsApp(Y) {}"
  writeFileSync(join(project, 'idle.mjs'), code)
  const { status, report } = fuzz('idle.mjs', 'Idle')
  assert.equal(status, 2, report)
  assert.match(report, /^crdt-fuzz: Idle must list its actions/)
})
