// The forms of deployment.
import { setTimeout as sleep } from 'node:timers/promises'
import { defer } from '../support/cleanup.mjs'
import { Redis, url } from '../support/servers.mjs'
import { LossyProxy } from './bus.mjs'
import { Database } from './database.mjs'
import { Line } from './line.mjs'
import { Site } from './site.mjs'

/** Sends a request to a daemon or a line. Returns undefined if there is no answer in time. */
export async function request({ port }, path, { token, headers, patienceMs = 4000, ...options } = {}) {
  try {
    const authorization = token && { authorization: `Bearer ${token}` }
    const signal = AbortSignal.timeout(patienceMs)
    // A connection that was kept open would bypass a line that has been redirected since.
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { ...options, signal, headers: { connection: 'close', ...authorization, ...headers } })
    return { status: response.status, text: await response.text() }
  } catch {
    return undefined
  }
}

export const isReady = async server => (await request(server, '/readyz', { patienceMs: 1000 }))?.status === 200

/** A load balancer with health checks, which sends each connection to the next member that is ready. */
function balancer(t, members) {
  let [ready, turn, isRunning] = [[], 0, true]
  defer(t, () => { isRunning = false })
  ;(async () => {
    for (; isRunning; await sleep(300)) {
      const answers = await Promise.all(members.map(isReady))
      ready = members.filter((_, index) => answers[index])
    }
  })()
  return { name: 'the balancer', store: members[0].store, get port() { return ready[turn++ % ready.length]?.port } }
}

export class Deployment {
  sites = []
  /** What clients connect to: sites, or a balancer. Each has a `name`, a `port` and a `store`. */
  entrances = []
  database
  redis
  bus
  #t
  #settings
  /** The pairs of sites that are paired devices. */
  #pairs = []

  static FORMS = {
    async 'one daemon'(deployment) {
      await deployment.#startMesh(1)
    },

    async 'a mesh'(deployment) {
      await deployment.#startMesh(3)
    },

    async 'paired daemons'(deployment) {
      await deployment.#startPaired(3)
    },

    async 'an active daemon and a standby'(deployment) {
      deployment.entrances.push(await deployment.#startMembers(2, { hasBus: false }))
    },

    async 'a fleet'(deployment) {
      await deployment.#startMembers(3, { hasBus: true })
      deployment.entrances.push(...deployment.sites)
    },

    async 'a fleet with edges'(deployment) {
      const front = await deployment.#startMembers(2, { hasBus: true })
      await Promise.all(['edge1', 'edge2'].map(name => deployment.#startLinked(name, [front])))
      deployment.entrances.push(...deployment.sites)
    },
  }

  static async start(t, form, settings) {
    const deployment = new Deployment()
    deployment.#t = t
    deployment.#settings = settings
    await Deployment.FORMS[form](deployment)
    deployment.sites.sort((a, b) => a.name.localeCompare(b.name))
    deployment.entrances.sort((a, b) => a.name.localeCompare(b.name))
    return deployment
  }

  get isPaired() {
    return this.#pairs.length > 0
  }

  get stores() {
    return [...new Set(this.sites.map(site => site.store))]
  }

  sitesOf(store) {
    return this.sites.filter(site => site.store === store)
  }

  async supervise() {
    await Promise.all(this.sites.map(site => site.supervise()))
    for (const [first, second] of this.#pairs) await this.#pair(first, second)
  }

  /** Returns the content of a document, `{}` if the entrance does not have it, and undefined if it cannot answer now. */
  async read(entrance, doc, query = '') {
    const answer = await request(entrance, `/v1/doc/${doc}${query}`, { token: this.#settings.operatorToken })
    return { 200: () => JSON.parse(answer.text), 404: () => ({}) }[answer?.status]?.()
  }

  /** Returns an attached file, or rejects with the reason why the entrance does not supply it. */
  download(entrance, doc, { hash }) {
    return this.#get(entrance, `/v1/attachment/${hash}/${doc}`)
  }

  /** The subjects to which an entrance attributes the edits of a document. */
  async authors(entrance, doc) {
    return [...new Set(JSON.parse(await this.#get(entrance, `/v1/authors/${doc}`)).authors.map(({ subject }) => subject))]
  }

  async #get(entrance, path) {
    const answer = await request(entrance, path, { token: this.#settings.operatorToken })
    if (answer?.status !== 200) throw new Error(answer ? `status ${answer.status}, ${answer.text.trim()}` : 'no answer')
    return answer.text
  }

  /** Each daemon is linked to all others. */
  async #startMesh(size) {
    for (let number = 1; number <= size; number++) await this.#startLinked(`daemon${number}`, [...this.sites])
    this.entrances.push(...this.sites)
  }

  /** Each daemon is paired with the one before. */
  async #startPaired(size) {
    for (let number = 1; number <= size; number++) {
      const site = await Site.create(this.#t, `daemon${number}`, this.#settings)
      await site.start(['--pair-listen', '127.0.0.1:0'])
      if (number > 1) this.#pairs.push([this.sites.at(-1), site])
      this.sites.push(site)
    }
    this.entrances.push(...this.sites)
    await this.supervise()
  }

  /** Pairs two daemons unless they are paired, or one does not answer. A lost or restored disk has lost its device key. */
  async #pair(first, second) {
    const call = async (site, path, json) => {
      const content = json && { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(json) }
      const answer = await request(site, path, { token: this.#settings.operatorToken, patienceMs: json ? 4000 : 1000, ...content })
      return answer?.status < 300 ? JSON.parse(answer.text) : undefined
    }
    const [one, other] = await Promise.all([first, second].map(site => call(site, '/v1/devices')))
    const knows = (list, { id }) => list.devices.some(device => device.id === id)
    if (!one || !other || (knows(one, other) && knows(other, one))) return
    const made = await call(first, '/v1/tickets', { write: ['*'] })
    if (made) await call(second, '/v1/devices', { ticket: made.ticket })
  }

  async #startLinked(name, peers) {
    const [site, flags] = [await Site.create(this.#t, name, this.#settings), []]
    for (const peer of peers) {
      const line = await Line.start(this.#t, peer)
      for (const end of [site, peer]) end.lines?.push(line)
      flags.push('--peer', line.url)
    }
    this.sites.push(site)
    await site.start(flags)
  }

  /** Returns a balancer for the members. */
  async #startMembers(size, { hasBus }) {
    this.database = await Database.start(this.#t)
    if (hasBus) {
      this.redis = await Redis.start(this.#t)
      this.bus = await LossyProxy.start(this.#t, this.redis)
    }
    await Promise.all(Array.from({ length: size }, async (_, index) => {
      const site = await Site.create(this.#t, `member${index + 1}`, this.#settings, this.database)
      for (const server of this.database.servers) site.lines.push(await Line.start(this.#t, server))
      this.sites.push(site)
      await site.start(['--store', url(...site.lines), ...hasBus ? ['--bus', `redis://127.0.0.1:${this.bus.port}`] : []])
    }))
    return balancer(this.#t, [...this.sites])
  }
}
