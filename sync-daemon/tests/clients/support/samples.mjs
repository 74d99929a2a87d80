// Frozen samples of what a release has stored. Their large files are compressed with gzip, and tests work on copies.
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gunzipSync, gzipSync } from 'node:zlib'
import { defer } from './cleanup.mjs'
import { BINARY, Daemon, env } from './daemon.mjs'

/** Runs a command that needs no running daemon, and returns its output. */
export const offline = (...args) => execFileSync(BINARY, args, { env, stdio: 'pipe', encoding: 'utf8' })

export function newFolder(t) {
  const folder = mkdtempSync(join(tmpdir(), 'sync-sample-'))
  defer(t, () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
  return folder
}

/** The files below a folder as `[relative path, bytes]`. */
export function readTree(folder) {
  const paths = readdirSync(folder, { recursive: true }).sort()
  const files = paths.filter(path => statSync(join(folder, path)).isFile())
  return files.map(path => [path, readFileSync(join(folder, path))])
}

/** Writes files that are given as `[relative path, content]`. It refuses to replace one, which protects the samples. */
export function writeTree(folder, files) {
  for (const [path, content] of files) {
    const file = join(folder, path)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, content, { flag: 'wx' })
  }
}

/** Adds files to the sample at a URL, compressed. */
export function freeze(sample, files) {
  const compressed = files.map(([path, content]) => [`${path}.gz`, gzipSync(content, { level: 9 })])
  writeTree(fileURLToPath(sample), compressed)
}

/** Adds a readable file of JSON to the sample at a URL. */
export function freezeJson(sample, name, value) {
  writeTree(fileURLToPath(sample), [[name, `${JSON.stringify(value, null, 2)}\n`]])
}

export const readJson = (sample, name) => JSON.parse(readFileSync(new URL(name, sample)))

/** `actual` without the fields that `expected` lacks, because later versions may add some. */
export function known(actual, expected) {
  if (Array.isArray(actual)) return actual.map((item, index) => known(item, expected?.[index]))
  if (!(actual instanceof Object && expected instanceof Object)) return actual
  return Object.fromEntries(Object.keys(expected).map(key => [key, known(actual[key], expected[key])]))
}

/** Unpacks the sample at a URL into a folder, and returns that. */
export function thaw(sample, folder) {
  const unpack = ([path, bytes]) => path.endsWith('.gz') ? [path.slice(0, -'.gz'.length), gunzipSync(bytes)] : [path, bytes]
  writeTree(folder, readTree(fileURLToPath(sample)).map(unpack))
  return folder
}

/** Adds a backup of a running daemon to a sample, as `backup.bin`. */
export async function freezeBackup(t, sample, daemon, ...args) {
  const folder = newFolder(t)
  await daemon.command('backup', join(folder, 'backup.bin'), ...args)
  freeze(sample, readTree(folder))
}

export const thawBackup = (t, sample) => join(thaw(sample, newFolder(t)), 'backup.bin')

/** Starts a daemon with the backup of a sample, and these arguments for `run`. */
export async function startFromBackup(t, sample, ...args) {
  const daemon = await Daemon.create(t)
  offline('restore', thawBackup(t, sample), '--data-dir', daemon.dataDir)
  await daemon.start(args)
  return daemon
}

/** An admin's token for a key file. */
export const adminToken = keys => offline('access-token', '--keys', keys, '--admin', '--write', '*').trim()
