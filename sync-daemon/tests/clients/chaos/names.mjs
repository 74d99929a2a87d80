// A backend that keeps deleting documents and reusing their names, while another entrance still edits the old ones.
import { setTimeout as sleep } from 'node:timers/promises'
import { request } from './deployment.mjs'

const KINDS = ['doc', 'yjs', 'automerge']

export class Names {
  #world
  #random
  /** Each name with the disk that it was written to, and the last step that this disk has confirmed. */
  #rounds = []
  #isStopping = false
  #running

  constructor(world, random) {
    this.#world = world
    this.#random = random
  }

  start() {
    const run = async () => {
      while (!this.#isStopping) {
        await this.#playRound()
        await sleep(300)
      }
    }
    this.#running = run().catch(error => this.#world.fail(error))
  }

  async stop() {
    this.#isStopping = true
    await this.#running
  }

  /** Finds deleted content that has returned, and documents that are gone although nobody has deleted them. */
  async complaints() {
    const complaints = []
    for (const { name, step } of this.#rounds.filter(({ disk }) => !disk.isLost)) {
      for (const entrance of this.#world.deployment.entrances) {
        const answer = await this.#send(entrance, 'GET', `doc/${name}`)
        const shown = answer?.status === 200 ? Object.keys(JSON.parse(answer.text).marks).join() : answer?.status
        // The step after the last confirmed one may have happened too.
        const allowed = { deleted: [410, 404], reused: [404, 'new'], written: ['new'] }[step]
        if (!allowed.includes(shown)) complaints.push(`${entrance.name} shows "${shown}" for ${name}, which was ${step}`)
      }
    }
    return complaints
  }

  async #playRound() {
    const [random, { entrances }] = [this.#random, this.#world.deployment]
    const [here, there, pause] = [random.pick(entrances), random.pick(entrances), random.pick([0, 300, 1000])]
    const name = `native/reused/${random.below(1e9)}`
    const round = { name, disk: here.store.disk }
    const create = mark => this.#confirms(here, 'PUT', `doc/${name}?kind=${random.pick(KINDS)}&wait=1`, { marks: { [mark]: 1 } })
    if (!await create('old')) return
    await sleep(pause)

    // An edit without an answer could still arrive after the reuse, and would then rightly be one of the new document.
    const hasOld = (await this.#send(there, 'GET', `doc/${name}`))?.status === 200
    if (hasOld && !await this.#confirms(there, 'PATCH', `doc/${name}?wait=1`, { marks: { late: 1 } })) return
    if (!await this.#confirms(here, 'DELETE', `doc/${name}`)) return
    round.step = 'deleted'
    this.#rounds.push(round)
    if (!await this.#confirms(here, 'POST', `reuse/${name}`)) return
    round.step = 'reused'
    if (!await create('new')) return
    round.step = 'written'
    this.#world.tell(`${name} has been deleted and reused at ${here.name}`)
  }

  async #confirms(...args) {
    return [200, 201].includes((await this.#send(...args))?.status)
  }

  #send(entrance, method, path, content) {
    const headers = { 'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json' }
    const token = this.#world.settings.tokenOf('backend')
    return request(entrance, `/v1/${path}`, { method, token, ...(content && { headers, body: JSON.stringify(content) }) })
  }
}
