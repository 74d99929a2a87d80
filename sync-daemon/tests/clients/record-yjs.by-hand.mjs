// Records the updates that Yjs creates for random edits, and the final documents, in the file that crdt/tests/sync/yjs.rs reads.
//
//   cd sync-daemon/tests/clients && npm ci && node record-yjs.by-hand.mjs > ../../../crdt/tests/golden-yjs.txt
import * as Y from 'yjs'

let seed = 7
const upTo = bound => {
  seed = (Math.imul(seed, 1103515245) + 12345) & 0x7fffffff
  return Math.floor(seed / 65536) % bound
}
const pick = all => all[upTo(all.length)]
const word = () => pick(['a', 'bc', 'déf', '👋', 'x y', '\n', 'of that'])
const plain = () => pick([null, true, false, 0, -7, 64, 123456789, 1.5, 0.1, 'word', [1, ['x']], { k: [2], l: null }])

function edit(doc) {
  const [text, list, map, xml] = [doc.getText('text'), doc.getArray('list'), doc.getMap('map'), doc.getXmlFragment('xml')]
  const cut = type => {
    if (type.length > 0) {
      const at = upTo(type.length)
      type.delete(at, Math.min(1 + upTo(4), type.length - at))
    }
  }
  const nested = () => pick([() => new Y.Text(word()), () => Y.Array.from([plain()]), () => new Y.Map([['n', plain()]])])()
  const typed = () => text.insert(upTo(text.length + 1), word())
  pick([
    typed, typed, typed,
    () => cut(text),
    () => text.length > 1 && text.format(upTo(text.length - 1), 1, { bold: pick([true, null]) }),
    () => list.insert(upTo(list.length + 1), [plain(), plain()]),
    () => list.insert(upTo(list.length + 1), [nested()]),
    () => cut(list),
    () => map.set(pick(['a', 'b', 'c']), pick([plain, nested])()),
    () => map.delete(pick(['a', 'b', 'c'])),
    () => {
      const inner = [...list.toArray(), ...map.values()].filter(part => part instanceof Y.Text || part instanceof Y.Map)
      const part = inner.length > 0 && pick(inner)
      if (part instanceof Y.Text) part.insert(upTo(part.length + 1), word())
      if (part instanceof Y.Map) part.set(pick(['n', 'm']), plain())
    },
    () => {
      const element = new Y.XmlElement('p')
      element.setAttribute('class', pick(['x', 'y']))
      element.insert(0, [new Y.XmlText(pick(['one', 'two']))])
      xml.insert(upTo(xml.length + 1), [element])
    },
    () => cut(xml)
  ])()
}

for (let n = 0; n < 12; n++) {
  const docs = [1, 2, 3].map(id => {
    const doc = new Y.Doc({ gc: n % 2 === 0 })
    doc.clientID = n * 1000 + (id * 7919) % 17 + (id === 3 ? 2 ** 31 : 0)
    doc.on('update', (update, origin) => {
      if (origin !== 'other') console.log(`update ${Buffer.from(update).toString('hex')}`)
    })
    return doc
  })
  const exchange = (a, b) => Y.applyUpdate(b, Y.encodeStateAsUpdate(a, Y.encodeStateVector(b)), 'other')
  for (let step = 0; step < 25 + 5 * n; step++) {
    upTo(4) === 0 ? exchange(pick(docs), pick(docs)) : edit(pick(docs))
  }
  for (const a of docs) for (const b of docs) exchange(a, b)
  for (const a of docs) for (const b of docs) exchange(a, b)
  const [doc] = docs
  const shown = { text: doc.getText('text').toString(), list: doc.getArray('list').toJSON(), map: doc.getMap('map').toJSON(), xml: doc.getXmlFragment('xml').toString() }
  console.log(`state ${Buffer.from(Y.encodeStateAsUpdate(docs[1])).toString('hex')}`)
  console.log(`shows ${JSON.stringify(shown)}`)
}
