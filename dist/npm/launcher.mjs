#!/usr/bin/env node
// Runs the program that has this package's name. The program itself is in a package for each platform.
import { spawn } from 'node:child_process'
import { createRequire } from 'node:module'
import { constants } from 'node:os'
import { dirname, join } from 'node:path'
import { isatty } from 'node:tty'

const require = createRequire(import.meta.url)
const { name, version, optionalDependencies, peerDependencies } = require('./package.json')
const platform = `${process.platform}-${process.arch}`
const isWindows = process.platform === 'win32'

function fail(message) {
  console.error(`${name}: ${message}`)
  process.exit(1)
}

function findProgram() {
  const carrier = `@sync-daemon/${name}-${platform}`
  const carriers = optionalDependencies ?? peerDependencies
  if (!Object.hasOwn(carriers, carrier)) fail(`there is no build for ${platform}. Install the program with Cargo instead.`)

  let manifest
  try {
    manifest = require.resolve(`${carrier}/package.json`)
  } catch {
    fail(
      `the package ${carrier}, which has the program for this platform, is not installed.\n` +
        `Install sync-daemon-${name}-${platform}-${version}.tgz from the release for this platform. ` +
        'Use `npm install --save-optional`, so that the project still installs on other platforms.\n' +
        'npm also leaves that package out with --omit=optional, and on a Linux without glibc.',
    )
  }
  const installed = require(manifest).version
  if (installed !== version) fail(`this package has version ${version}, but ${carrier} has ${installed}. Install both from one release.`)
  return join(dirname(manifest), isWindows ? `${name}.exe` : name)
}

/** A terminal sends these to the program too, and the daemon would take a second one for an order to exit at once. */
function terminalSignals() {
  if (isWindows) return ['SIGINT', 'SIGBREAK', 'SIGHUP']
  return isatty(0) ? ['SIGINT', 'SIGQUIT'] : []
}

const program = findProgram()

// The listeners come first, so that no signal can end this process and leave the program running.
const ignored = terminalSignals()
const signals = isWindows ? ignored : ['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGTERM', 'SIGUSR1', 'SIGUSR2']
for (const signal of signals) {
  process.on(signal, () => {
    if (!ignored.includes(signal)) child.kill(signal)
  })
}

const child = spawn(program, process.argv.slice(2), { stdio: 'inherit' })
child.on('error', error => fail(`cannot run ${program}: ${error.message}`))
child.on('exit', (code, signal) => {
  if (signal === null) process.exit(code)
  // Node survives some signals, such as SIGPIPE. It then exits with the code that a shell would report.
  process.exitCode = 128 + constants.signals[signal]
  process.removeAllListeners(signal)
  process.kill(process.pid, signal)
})
