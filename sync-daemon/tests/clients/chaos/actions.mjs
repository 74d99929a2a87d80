// What users do besides typing. The entries have the form of those in faults.mjs, but end at once.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../support/wait.mjs'
import { edits } from './audit.mjs'
import { CLIENTS } from './clients.mjs'

/** How long a user waits for a daemon, which may be down, before giving up. */
const PATIENCE_MS = 2500
/** More edits than the quota admits in two seconds. */
const BURST = 70

const CONFIRMING_KINDS = Object.keys(CLIENTS).filter(kind => kind !== 'y-websocket')

export const ACTIONS = [
  {
    weight: 4,
    targets: world => world.devices,
    async begin(world, device, random) {
      const user = random.pick([device.name, world.newName('guest'), world.newName('user'), random.pick(world.devices).name])
      world.tell(user.startsWith('guest') ? `the user of ${device.name} signs out, and goes on as ${user}` : `${device.name} signs in as ${user}`)
      await device.signIn(user)
    },
  },
  {
    weight: 4,
    targets: world => world.devices.filter(({ account }) => account !== undefined),
    async begin(world, device, random) {
      const [previous, next] = [device.account, random.pick([device.name, 'ada', 'bo'].filter(user => user !== device.account))]
      world.tell(`${previous} edits offline on ${device.name}, and hands it to ${next}`)
      device.line.break(false)
      const unsent = await device.edit('mine')
      if (device.documents.length > 1) await device.edit('mine', { place: 1, file: random.text(100) })
      await device.signIn(next)
      await device.edit('yours')
      assert.ok(!edits(await device.read()).includes(unsent), `${device.name} shows ${next} an unsent edit of ${previous}`)
      device.line.mend()
    },
  },
  {
    weight: 3,
    targets: world => world.deployment.entrances.length > 1 ? world.devices : [],
    async begin(world, device, random) {
      const entrance = random.pick(world.deployment.entrances.filter(other => other !== device.entrance))
      world.tell(`${device.name} moves to ${entrance.name}`)
      await device.moveTo(entrance)
    },
  },
  {
    weight: 3,
    targets: world => world.devices.filter(({ kind }) => CONFIRMING_KINDS.includes(kind)),
    async begin(world, device, random) {
      const isSaved = await device.leaveWhenSaved(PATIENCE_MS)
      world.tell(`${device.name} leaves for good ${isSaved ? 'once its edits are saved' : 'with unsaved edits'}`)
      await device.leave()
      world.devices.splice(world.devices.indexOf(device), 1)
      await world.addDevice(device.kind, random)
    },
  },
  {
    weight: 3,
    targets: () => CONFIRMING_KINDS,
    async begin(world, kind, random) {
      const visitor = await world.startVisitor(kind, random)
      const isSaved = await visitor.leaveWhenSaved(PATIENCE_MS)
      world.tell(`${visitor.name} creates ${visitor.doc} at ${visitor.entrance.name}, and leaves ${isSaved ? 'once that is saved' : 'before that is saved'}`)
      await visitor.leave()
    },
  },
  {
    weight: 2,
    targets: ({ settings }) => settings.isQuotaFull ? [] : ['y-websocket', 'hocuspocus'],
    async begin(world, kind, random) {
      const visitor = await world.startVisitor(kind, random)
      const { name, doc, entrance } = visitor
      for (const end = Date.now() + PATIENCE_MS; !visitor.isSynced && Date.now() < end;) await sleep(20)
      for (let count = 1; count <= BURST; count++) {
        await visitor.edit('burst')
        // The last edits are sent while the daemon has paused the connection for the first ones.
        if (count > BURST - 10) await sleep(30)
      }
      const isSent = visitor.isSynced && !visitor.refusal
      await visitor.leave()
      await sleep(200)
      visitor.line.break(false)
      world.tell(`${name} ${isSent ? 'sends' : 'cannot send'} a burst of edits to ${doc} at ${entrance.name}, and leaves without waiting`)
      if (isSent) await until(`${entrance.name} has the burst of ${name}`, async () => edits(await world.deployment.read(entrance, doc)).length === BURST, 200)
    },
  },
]
