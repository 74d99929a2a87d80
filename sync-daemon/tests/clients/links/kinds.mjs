// The columns of the table of links. Each starts a hub and a site that have one link of its kind, and no other path.
//
// The hub is the daemon that sets the rules. `flags` has further ones for each, and `grant` is what the site may do.
import { Database } from '../support/database.mjs'
import { Site } from '../support/mesh.mjs'
import { Relay } from '../support/relay.mjs'
import { skip } from '../support/servers.mjs'
import { withFreePorts } from '../support/shell.mjs'

async function configured(t, { hub, site }, flags) {
  await site.start(...flags.site)
  await hub.start('--peer', site.url, ...flags.hub)
}

async function dialedIn(t, { hub, site }, flags) {
  await hub.start(...flags.hub)
  await site.start('--peer', hub.url, ...flags.site)
}

/** The two find each other through a seed, which then stops. Only `dialed` can be reached at the address that it offers. */
const learned = dialed => async (t, ends, flags) => {
  const seed = await Site.join(t, 'seed')
  const firewall = await Relay.start(t, { port: undefined })
  for (const [role, end] of Object.entries(ends)) {
    await end.start('--mesh', '--peer', seed.url, '--public-url', role === dialed ? end.url : firewall.url, ...flags[role])
  }
  const dialer = Object.values(ends).find(end => end !== ends[dialed])
  await dialer.until('knows the address', async () => (await dialer.status()).mesh.some(({ name }) => name === ends[dialed].name))
  await seed.daemon.stop('SIGKILL')
}

async function paired(t, ends, flags, grant) {
  for (const [role, end] of Object.entries(ends)) await end.start('--pair-listen', await withFreePorts('127.0.0.1:7430'), ...flags[role])
  const shared = Object.entries(grant).flatMap(([right, patterns]) => patterns.flatMap(pattern => [`--${right}`, pattern]))
  const { ticket } = JSON.parse(await ends.hub.succeed('pair', '--json', ...shared))
  await ends.site.succeed('join', ticket)
}

async function toFleet(t, ends, flags) {
  const database = await Database.start(t)
  const fleet = ['--store', database.url(), '--bus', `redis://127.0.0.1:${database.redis.port}`]
  await dialedIn(t, ends, { ...flags, hub: [...fleet, ...flags.hub] })
}

export const KINDS = {
  configured: { start: configured },
  'dialed in': { start: dialedIn },
  'learned by the hub': { start: learned('site') },
  'learned by the site': { start: learned('hub') },
  paired: { start: paired, isPaired: true },
  'to a member of a fleet': { start: toFleet, skip },
}

/** A hub and a site with a link of one kind. */
export class Link {
  hub
  site
  isPaired

  static async start(t, kind, { hub = [], site = [], grant = { write: ['*'] } } = {}) {
    const link = new Link()
    link.isPaired = kind.isPaired ?? false
    link.hub = await Site.create(t, 'hub')
    link.site = await Site.create(t, 'site', grant)
    await kind.start(t, { hub: link.hub, site: link.site }, { hub, site }, grant)
    await link.untilUp()
    return link
  }

  async untilUp() {
    await this.hub.until('has the link', () => this.hub.linkTo(this.site))
    await this.site.until('has the link', () => this.site.linkTo(this.hub))
  }

  /** Runs one action at each end while the other is away, and brings the link back. */
  async whileApart({ atHub, atSite }) {
    await this.site.daemon.stop('SIGTERM')
    await atHub?.()
    await this.hub.daemon.stop('SIGTERM')
    await this.site.daemon.start()
    await atSite?.()
    await this.hub.daemon.start()
    await this.untilUp()
  }
}
