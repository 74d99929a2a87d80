// Runs the daemons that the generated pages describe.

import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { TestContext } from 'node:test'

import { defer } from '../../sync-daemon/tests/clients/support/cleanup.mjs'
import { Postgres, Redis, url } from '../../sync-daemon/tests/clients/support/servers.mjs'
import { until } from '../../sync-daemon/tests/clients/support/wait.mjs'

/** Returns the body at a path of a daemon. */
export type Get = (path: string) => Promise<string>

const BINARY = process.env.SYNC_DAEMON ?? '../target/debug/sync-daemon'
/** The help shows the values of variables, and wraps at COLUMNS. Nothing else of the environment may reach the program. */
const env = { COLUMNS: '10000' }

export const run = (...args: string[]): string => execFileSync(BINARY, args, { env, encoding: 'utf8' })

export async function startDaemon(t: TestContext, args: string[], ca?: Buffer): Promise<Get> {
  const child = spawn(BINARY, ['run', '--listen', '127.0.0.1:0', ...args], { env })
  const closed = once(child, 'close')
  defer(t, async () => {
    child.kill('SIGKILL')
    await closed
  })
  let log = ''
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (bytes: Buffer) => (log += bytes.toString()))
  const address = (await until('the daemon is ready', () => {
    if (child.exitCode !== null) throw new Error(`the daemon has exited:\n${log}`)
    return /ready at wss?:\/\/(127\.0\.0\.1:\d+)\s/.exec(log)?.[1]
  })) as string
  return async (path) => {
    const request = ca ? https.get(`https://${address}${path}`, { ca }) : http.get(`http://${address}${path}`)
    const [response] = (await once(request, 'response')) as [http.IncomingMessage]
    if (response.statusCode !== 200) throw new Error(`${path} has status ${String(response.statusCode)}`)
    return text(response)
  }
}

/** A daemon with all that adds metrics or labels: a data directory, TLS, a peer that is down, and a webhook. */
export async function startFullDaemon(t: TestContext): Promise<Get> {
  const folder = mkdtempSync(join(tmpdir(), 'sync-site-'))
  const refusing = http.createServer((_, response) => response.writeHead(503).end())
  defer(t, () => {
    refusing.close()
    rmSync(folder, { recursive: true })
  })
  await once(refusing.listen(0, '127.0.0.1'), 'listening')
  const other = `127.0.0.1:${String((refusing.address() as AddressInfo).port)}`
  const [cert, key] = [join(folder, 'cert.pem'), join(folder, 'key.pem')]
  const request =
    'req -x509 -newkey rsa:2048 -nodes -subj /CN=site -addext subjectAltName=IP:127.0.0.1'.split(' ')
  execFileSync('openssl', [...request, '-out', cert, '-keyout', key], { stdio: 'pipe' })
  const args = [
    ...['--data-dir', join(folder, 'data'), '--tls-cert', cert, '--tls-key', key, '--peer', `ws://${other}`],
    ...['--webhook', `http://${other}`, '--webhook-secret', `whsec_${randomBytes(24).toString('base64')}`],
  ]
  return startDaemon(t, args, readFileSync(cert))
}

export async function startFleetMember(t: TestContext): Promise<Get> {
  const [postgres, redis] = await Promise.all([Postgres.create(t), Redis.start(t)])
  await postgres.startAsPrimary()
  return startDaemon(t, ['--store', url(postgres), '--bus', `redis://127.0.0.1:${String(redis.port)}`])
}
