// A program that ends without `close` leaves a record for each write.
import assert from 'node:assert/strict'
import { copyOf, filesIn, newDirectory, openDoc, range, test } from './support/devices.mjs'

for (const [writes, isCompacted] of [[40, false], [80, true]]) {
  test(`a start that finds ${writes} records ${isCompacted ? 'compacts' : 'keeps'} them`, async t => {
    const directory = newDirectory(t)
    const doc = await openDoc(t, { directory })
    for (const number of range(writes)) {
      doc.put('title', `Draft ${number}`)
      await doc.whenStored()
    }
    const left = copyOf(t, directory)
    assert.ok(filesIn(left).length >= writes)

    const reopened = await openDoc(t, { directory: left })
    await reopened.whenStored()
    assert.equal(reopened.get('title'), `Draft ${writes - 1}`)
    assert.equal(filesIn(left).length < 20, isCompacted)
  })
}
