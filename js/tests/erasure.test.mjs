// A daemon's download lacks the data of deleted links, images and other nodes.
import './editors/environment.mjs'
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { Callout, customMark, Footnote, Sticker } from './editors/custom-nodes.mjs'
import { nodesOf, p } from './editors/documents.mjs'
import { Remote } from './editors/over-http.mjs'
import { sync, withUsers } from './editors/tiptap.mjs'
import { Daemon, until } from './support/index.mjs'

const OPTIONS = { extensions: [Callout, Footnote, Sticker, customMark('remark', 'ins', { excludes: '' }, ['topic'])] }
/** A download is compressed, so only its size shows whether it has one of these. */
const SECRET_BYTES = 20_000
const secret = () => randomBytes(SECRET_BYTES).toString('base64url')

async function trim(t, user, maxBytes) {
  const remote = new Remote(await Daemon.start(t), 'page')
  assert.ok(user.doc.save().length > maxBytes)
  await remote.upload(user.doc.save())
  await until('the download is small', async () => (await remote.download()).length < maxBytes)
  user.doc.apply(await remote.download())
}

test('deleted nodes and marks leave the download, late typing stays, and an undo brings all back', async t => {
  const doomed = [
    `<img src="${secret()}">`,
    p(`<a href="https://a.example/${secret()}">link</a> <ins topic="${secret()}">remark</ins>`),
    p(`<kbd data="${secret()}"></kbd><cite>${secret()}</cite>`),
    `<aside cover="${secret()}">${p('inside')}</aside>`,
    '<h2>Title</h2>',
  ]
  await withUsers([1, 2], p('keep') + doomed.join('') + p('end'), { ...OPTIONS, hasIds: true }, async (ada, bob) => {
    for (const [type, name] of [['image', 'alt'], ['sticker', 'title']]) {
      ada.edit(tr => tr.setNodeAttribute(nodesOf(tr.doc, type)[0].pos, name, secret()))
    }
    await sync(ada, bob)
    bob.after('Title').type('!')
    const whole = bob.state.doc.toJSON()
    ada.pause().edit(tr => tr.delete(tr.doc.firstChild.nodeSize, tr.doc.content.size - tr.doc.lastChild.nodeSize))

    await trim(t, ada, SECRET_BYTES / 2)
    await sync(ada, bob)
    assert.equal(String(bob.state.doc), 'doc(paragraph("keep"), heading("!"), paragraph("end"))')
    ada.run('undo')
    await sync(ada, bob)
    assert.ok(JSON.stringify(bob.state.doc.toJSON()) === JSON.stringify(whole), String(bob.state.doc).slice(-200))
  })
})

test('a container keeps a long attribute that is stored on deleted blocks alone', async t => {
  const cover = secret()
  await withUsers([1, 2], `<aside cover="${cover}"><img src="${secret()}">${p('one')}</aside>${p('end')}`, OPTIONS, async (ada, bob) => {
    bob.after('one').press('Enter').type('two')
    ada.edit(tr => tr.delete(0, tr.doc.firstChild.nodeSize))
    await sync(ada, bob)

    await trim(t, ada, 1.5 * SECRET_BYTES)
    await sync(ada, bob)
    await bob.assertReopens()
    assert.ok(bob.state.doc.firstChild.attrs.cover === cover)
  })
})
