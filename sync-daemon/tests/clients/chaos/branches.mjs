// A limited and a read-only device, which are paired with a daemon that suffers the faults of the run.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../support/wait.mjs'
import { request } from './deployment.mjs'
import { Site } from './site.mjs'

const PREFIX = 'native/branch/'

export class Branches {
  #world
  #office
  #branches = []
  /** The users whom the office has revoked, each with the disk that has confirmed it. */
  #revoked = []
  #rounds = 0
  #isStopping = false
  #running

  constructor(world) {
    this.#world = world
    this.#office = world.deployment.sites[0]
  }

  async start(t) {
    if (!this.#world.deployment.isPaired) return
    for (const right of ['write', 'read']) {
      const site = await Site.create(t, `branch-${right}`, this.#world.settings)
      await site.start(['--pair-listen', '127.0.0.1:0'])
      const branch = { site, right }
      this.#branches.push(branch)
      await until(`${site.name} has revoked a user`, async () => {
        // A daemon without tokens accepts revocations only after it has paired.
        if (!this.#world.settings.hasTokens) await this.#pair(branch)
        return this.#call(site, 'POST', 'revocations?here_only=true', { user: 'only-at-a-branch' })
      })
    }
    await until('a branch says that it has converged', () => this.#playRound(300))
    const run = async () => {
      while (!this.#isStopping) {
        await this.#playRound(this.#rounds % 2 * 300)
        await sleep(700)
      }
    }
    this.#running = run().catch(error => this.#world.fail(error))
  }

  async stop() {
    this.#isStopping = true
    await this.#running
  }

  /** Finds revocations that have not reached a branch, or that have come from one. */
  async complaints() {
    const complaints = []
    for (const branch of this.#branches) {
      await this.#pair(branch)
      const known = await this.#revokedAt(branch.site)
      const missing = this.#revoked.filter(({ user, disk }) => !disk.isLost && !known.includes(user))
      complaints.push(...missing.map(({ user }) => `${branch.site.name} still accepts ${user}`))
      if ((await this.#revokedAt(this.#office)).includes('only-at-a-branch')) complaints.push('a branch has issued a revocation')
    }
    return complaints
  }

  /** Writes and revokes at the office. Returns whether a branch has then said that it has converged. */
  async #playRound(pauseMs) {
    const { disk } = this.#office.store
    for (const branch of this.#branches) await this.#pair(branch)
    const user = `former${++this.#rounds}`
    if (await this.#call(this.#office, 'POST', 'revocations', { user })) this.#revoked.push({ user, disk })
    if (!await this.#call(this.#office, 'PUT', `doc/${PREFIX}${user}?wait=1`, { user })) return false
    await sleep(pauseMs)

    let hasConverged = false
    for (const { site } of this.#branches) {
      const isPaired = (await this.#call(site, 'GET', 'devices'))?.devices.length > 0
      const comparison = await this.#call(site, 'GET', 'devices/comparison')
      if (!isPaired || comparison?.problems.length !== 0 || disk.isLost) continue
      const content = await this.#world.deployment.read(site, PREFIX + user)
      assert.notDeepEqual(content, {}, `${site.name} says that it has converged, and lacks ${PREFIX}${user}`)
      hasConverged = true
    }
    return hasConverged
  }

  /** An office whose disk was lost or restored has a new key. */
  async #pair({ site, right }) {
    const office = await this.#call(this.#office, 'GET', 'devices')
    const own = await this.#call(site, 'GET', 'devices')
    if (!office || !own) return
    if (own.devices.some(({ id }) => id === office.id) && office.devices.some(({ id }) => id === own.id)) return
    for (const { id } of own.devices) await this.#call(site, 'DELETE', `devices?device=${id}&here_only=true`)
    const made = await this.#call(this.#office, 'POST', 'tickets', { [right]: [`${PREFIX}*`] })
    if (made) await this.#call(site, 'POST', 'devices', { ticket: made.ticket })
  }

  async #revokedAt(site) {
    const list = await this.#call(site, 'GET', 'revocations')
    return list?.revocations.map(({ user }) => user) ?? []
  }

  /** Returns the answer, or undefined if the request has failed. */
  async #call(site, method, path, json) {
    const { settings } = this.#world
    const token = path.startsWith('doc/') ? settings.tokenOf('backend') : settings.operatorToken
    const content = json && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(json) }
    const answer = await request(site, `/v1/${path}`, { method, token, ...content })
    return [200, 201].includes(answer?.status) ? JSON.parse(answer.text) : undefined
  }
}
