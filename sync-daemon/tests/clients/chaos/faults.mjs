// What can go wrong with daemons, lines, stores and clocks.
//
// `targets` lists what a fault can happen to in this world, and each target has at most one fault at a time. `begin` returns a
// function that ends the fault some steps later. `weight` says how often the fault is drawn.
import { join } from 'node:path'
import { command } from './site.mjs'

const DAY = 86_400
const OFFSETS = { 'ten minutes ahead': 600, 'a day ahead': DAY, 'a year ahead': 365 * DAY, 'five minutes behind': -300, 'a year behind': -365 * DAY }

const sites = ({ deployment }) => deployment.sites
const linkedSites = world => sites(world).filter(site => site.lines.length > 0)
const database = ({ deployment }) => deployment.database ? [deployment.database] : []
const bus = ({ deployment }) => deployment.bus ? [deployment.bus] : []

function cutOff(world, site, random) {
  const isSilent = random.oneIn(2)
  world.tell(`${site.name} is cut off${isSilent ? ' silently' : ''}`)
  for (const line of site.lines) line.break(isSilent)
  return () => site.lines.forEach(line => line.mend())
}

/** Kills the daemons of a store, replaces its content by a backup or by nothing, and starts those that were running. */
async function replace(world, store, backup, kept) {
  const all = world.deployment.sitesOf(store)
  const running = all.filter(site => site.shouldRun)
  await Promise.all(all.map(site => site.stop('SIGKILL')))
  await store.restore(backup)
  await world.recordLoss(store, kept)
  await Promise.all(running.map(site => site.start()))
}

function wrongClock(world, clock, random) {
  const [error, isCorrected] = [random.pick(Object.keys(OFFSETS)), random.oneIn(2)]
  world.tell(`the clock of ${clock.owner} is ${error}`)
  clock.set(OFFSETS[error])
  return () => {
    if (!isCorrected) return
    world.tell(`the clock of ${clock.owner} is corrected`)
    clock.set(0)
  }
}

export const FAULTS = [
  {
    weight: 3,
    targets: sites,
    async begin(world, site, random) {
      const signal = random.pick(['SIGKILL', 'SIGKILL', 'SIGTERM'])
      world.tell(`${site.name} gets ${signal}`)
      await site.stop(signal)
      return () => {
        world.tell(`${site.name} starts again`)
        return site.start()
      }
    },
  },
  {
    weight: 1,
    targets: sites,
    begin(world, site) {
      world.tell(`${site.name} hangs`)
      site.signal('SIGSTOP')
      return () => {
        world.tell(`${site.name} wakes up`)
        site.signal('SIGCONT')
      }
    },
  },
  {
    weight: 2,
    targets: linkedSites,
    begin(world, site, random) {
      const mend = cutOff(world, site, random)
      return () => {
        world.tell(`${site.name} is reachable again`)
        mend()
      }
    },
  },
  {
    weight: 2,
    targets: world => linkedSites(world).filter(site => site.store !== world.deployment.database),
    begin(world, site, random) {
      const mend = cutOff(world, site, random)
      return async () => {
        world.tell(`${site.name} loses its disk, and its clients move to the other daemons`)
        const others = world.deployment.entrances.filter(entrance => entrance !== site)
        const stranded = world.devices.filter(device => device.entrance === site)
        await Promise.all(stranded.map((device, index) => device.moveTo(others[index % others.length])))
        await replace(world, site.store, undefined, [])
        mend()
      }
    },
  },
  {
    weight: 2,
    targets: ({ deployment }) => deployment.stores,
    async begin(world, store, random) {
      const { deployment, settings } = world
      const isDump = random.oneIn(2) && store === deployment.database
      const site = random.pick(deployment.sitesOf(store))
      const name = store === deployment.database ? 'the database' : site.name
      const file = join(settings.newFolder(world.newName('backup')), isDump ? 'dump.sql' : 'backup')
      const kept = await world.survey(store)
      const backup = isDump ? store.primary.dump(file) : command(['backup', '--to', `127.0.0.1:${site.port}`, '--timeout', '3', file], settings.operatorToken)
      // The daemon may be down or cut off.
      const isTaken = await backup.then(() => true, () => false)
      world.tell(`${isDump ? 'pg_dump' : 'a backup'} of ${name} ${isTaken ? 'is taken' : 'fails'}`)
      return async () => {
        if (!isTaken) return
        world.tell(`${name} is restored from that backup`)
        await replace(world, store, file, kept)
      }
    },
  },
  {
    weight: 1,
    targets: database,
    async begin(world, { primary }) {
      world.tell('the database crashes')
      await primary.crash()
      return () => {
        world.tell('the database starts again')
        return primary.start()
      }
    },
  },
  {
    weight: 2,
    targets: database,
    async begin(world, database) {
      const replication = await database.startStandby(true)
      world.tell('a synchronous standby stops receiving commits')
      replication.stall()
      return async () => {
        world.tell('the database fails over to the synchronous standby')
        await database.failOver()
        replication.close()
      }
    },
  },
  {
    weight: 4,
    targets: database,
    async begin(world, database) {
      const kept = await world.survey(database)
      const replication = await database.startStandby(false)
      world.tell('an asynchronous standby stops receiving commits')
      replication.stall()
      return async () => {
        world.tell('the database fails over to the standby that lags')
        await database.failOver(() => world.recordLoss(database, kept))
        replication.close()
      }
    },
  },
  {
    weight: 1,
    targets: bus,
    begin(world, bus, random) {
      const everyNth = random.pick([1, 2])
      world.tell(`the bus loses ${everyNth === 1 ? 'all' : 'half of its'} messages`)
      bus.drops = () => random.oneIn(everyNth)
      return () => {
        world.tell('the bus delivers all messages again')
        bus.drops = () => false
      }
    },
  },
  {
    weight: 1,
    targets: bus,
    async begin(world) {
      world.tell('Redis crashes')
      await world.deployment.redis.crash()
      return () => {
        world.tell('Redis starts again')
        return world.deployment.redis.start()
      }
    },
  },
  {
    weight: 2,
    targets: ({ settings }) => settings.hasQuotas ? [settings] : [],
    begin(world, settings) {
      const fill = isFull => {
        world.tell(isFull ? 'the quota of bytes is full' : 'the quota of bytes is raised')
        settings.isQuotaFull = isFull
        for (const site of sites(world)) site.reload()
      }
      fill(true)
      return () => fill(false)
    },
  },
  {
    weight: 2,
    targets: world => world.devices,
    begin(world, device, random) {
      world.tell(`${device.name} goes offline`)
      device.line.break(random.oneIn(2))
      return () => {
        world.tell(`${device.name} is online again`)
        device.line.mend()
      }
    },
  },
  { weight: 2, targets: world => world.devices.map(({ clock }) => clock), begin: wrongClock },
  { weight: 2, targets: world => sites(world).map(({ clock }) => clock), begin: wrongClock },
]
