// The npm package in the folder that RELEASED names shares a vault with the current one. `.ci/compatibility apps` runs this file.
import * as current from '@sync-daemon/crdt/vault'
import { eventually, setTitle, SYNCED, test, titlesOf } from '../support/devices.mjs'
import { BINARY, Daemon } from '../support/index.mjs'
import { World } from '../support/vaults.mjs'

const released = await import(`${process.env.RELEASED}/dist/vault-node.js`)

for (const [build, binary] of [['current', BINARY], ['released', process.env.RELEASED_DAEMON]]) {
  for (const [who, owner, guest] of [['current', current, released], ['released', released, current]]) {
    test(`both apps see all edits and deletions in the ${who} one's vault on the ${build} daemon`, async t => {
      const daemon = Object.assign(await Daemon.create(t), { binary })
      await daemon.start()
      const world = new World(t, daemon)
      const { vault: ada } = await world.on('Ada', owner.createVault, { name: 'Ada' })
      const invite = async (name, { joinVault }) => {
        const vault = await world.on(name, joinVault, { invitation: await ada.invite({ role: 'writer', name }) })
        await vault.whenSynced()
        return vault
      }
      for (const name of ['a', 'b', 'c']) await setTitle(ada, name, name)
      const bob = await invite('Bob', guest)
      await ada.delete('a')
      await bob.delete('b')
      await setTitle(bob, 'c', 'edited')
      for (const vault of [ada, bob]) await eventually(() => [titlesOf(vault), vault.status], [['edited'], SYNCED])

      // These know the deletions only from what the daemon has stored.
      for (const vault of [await invite('Cy', owner), await invite('Di', guest)]) {
        await eventually(() => [titlesOf(vault), vault.status], [['edited'], SYNCED])
      }
    })
  }
}
