// `--retention` erases deleted content, and clients that were away for longer still merge their edits.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as Y from 'yjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { element, PROVIDERS, sameState, synced } from './support/yjs.mjs'

const SECRET = 'correct horse battery staple'

for (const [provider, connect] of PROVIDERS) {
  test(`${provider}: deleted content is erased after the period, and offline edits merge`, async t => {
    const daemon = await Daemon.start(t, '--yjs-keep-deleted', 'yjs/', '--retention', 'yjs/=500ms')
    const [writer, traveller] = [connect(t, daemon, 'a'), connect(t, daemon, 'a')]
    await Promise.all([writer, traveller].map(synced))
    writer.doc.transact(({ doc }) => {
      doc.getText('text').insert(0, `<${SECRET}>`)
      doc.getMap('map').set('password', SECRET)
      doc.getXmlFragment('body').push([element('list', { title: SECRET }, element('item', {}, SECRET))])
    })
    await until('the traveller has the secret', () => sameState(traveller.doc, writer.doc))
    const offline = new Y.Doc()
    Y.applyUpdate(offline, Y.encodeStateAsUpdate(traveller.doc))
    traveller.close()
    offline.getText('text').insert(5, 'offline')
    offline.getXmlFragment('body').get(0).push([element('item', {}, 'late')])
    writer.doc.transact(({ doc }) => {
      doc.getText('text').delete(1, SECRET.length)
      doc.getMap('map').set('password', '')
      doc.getXmlFragment('body').delete(0)
    })
    await until('the daemon has erased content', () => /trimmed a document.*erased\S*=\S*[1-9]/.test(daemon.log))

    const hasSecret = async () => {
      const newcomer = connect(t, daemon, 'a', { doc: new Y.Doc({ gc: false }) })
      await until('the newcomer has the document', () => sameState(newcomer.doc, writer.doc))
      newcomer.close()
      return Buffer.from(Y.encodeStateAsUpdate(newcomer.doc)).includes(SECRET)
    }
    assert.ok(!await hasSecret())
    connect(t, daemon, 'a', { doc: offline })
    await until('the offline edits have merged', () => sameState(offline, writer.doc))
    assert.equal(writer.doc.getText('text').toString(), '<offline>')
    assert.equal(offline.getXmlFragment('body').length, 0)
    assert.equal((await daemon.get('yjs/a')).text, '<offline>')
    await daemon.restart('SIGKILL')
    assert.ok(!await hasSecret())
  })
}
