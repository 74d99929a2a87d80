// Builds what is missing, and runs a daemon and a web server until Ctrl-C.
import { execSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

import { demoTokens, signToken } from './demo-token.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))
const packageDir = join(root, '../../js')
const dataDir = resolve(root, process.env.DATA_DIR ?? 'data')
const keyFile = join(dataDir, 'keys')
// Each data folder has a build of its own, so that starting a second app does not empty the one that the first is serving.
const build = { outDir: join(dataDir, 'site'), emptyOutDir: true }
const isDev = process.argv.includes('--dev')

/**
 * @param {string} command
 * @param {string} cwd
 * @param {string} result A file that the command makes.
 */
function runOnce(command, cwd, result) {
  if (existsSync(join(cwd, result))) return
  console.log(`Running ${command} in ${cwd}`)
  execSync(command, { cwd, stdio: 'inherit' })
}

/** Starts a daemon on a free port, and returns its address. If either this process or the daemon ends, so does the other. */
function startDaemon() {
  const args = ['run', '--listen', '127.0.0.1:0', '--data-dir', join(dataDir, 'daemon'), '--keys', keyFile, '--log-level', 'warn']
  const { SYNC_DAEMON: built, ...env } = process.env
  // The README's first command uses the same profile, so its build is reused.
  const cargoArgs = ['run', '--profile', 'quick', '--manifest-path', join(root, '../../Cargo.toml'), '--package', 'sync-daemon', '--bin', 'sync-daemon', '--']
  const daemon = spawn(built ?? 'cargo', built ? args : [...cargoArgs, ...args], { env, stdio: ['ignore', 'pipe', 'inherit'] })

  daemon.on('error', (error) => {
    console.error(`The daemon cannot start: ${error.message}. Install Rust, or set SYNC_DAEMON to the path of a built daemon.`)
    process.exit(1)
  })
  daemon.on('exit', (code) => process.exit(code ?? 0))
  process.on('exit', () => daemon.kill())
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => daemon.kill())

  return /** @type {Promise<string>} */ (
    new Promise((resolve) => {
      createInterface(daemon.stdout).on('line', (line) => {
        const address = /ready at (ws:\S+)/.exec(line)?.[1]
        if (address) resolve(address)
      })
    })
  )
}

runOnce('npm ci', packageDir, 'node_modules/.package-lock.json')
runOnce('npm run build', packageDir, 'dist/generated/module.js')
runOnce('npm ci', root, 'node_modules/.package-lock.json')
const [vite, { seed }] = await Promise.all([import('vite'), import('./seed.mjs')])
if (!isDev) await vite.build({ root, build, logLevel: 'warn' })

const isFirstStart = !existsSync(keyFile)
mkdirSync(dataDir, { recursive: true })
if (isFirstStart) writeFileSync(keyFile, randomBytes(32).toString('base64url'), { mode: 0o600 })
const key = readFileSync(keyFile, 'utf8').trim()
const daemon = await startDaemon()
if (isFirstStart) await seed({ server: daemon, token: signToken(key, 'seed'), directory: join(dataDir, 'seed') })

// A browser keeps the notes for each port, so the server must not move to another one by itself.
const port = Number(process.env.PORT ?? (isDev ? 5173 : 4173))
const options = { port, strictPort: true, proxy: { '/sync': { target: daemon, ws: true }, '/v1/attachment/': daemon.replace('ws', 'http') } }
const config = { root, build, plugins: [demoTokens(key)], server: options, preview: options }
const server = isDev ? await (await vite.createServer(config)).listen() : await vite.preview(config)
console.log(`\nThe app is at ${server.resolvedUrls?.local[0]} and its daemon is at ${daemon}. Ctrl-C stops both.`)
