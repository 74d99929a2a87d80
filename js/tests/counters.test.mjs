// The counters that stand alone.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BoundedCounter, GCounter, PnCounter } from '@sync-daemon/crdt'
import { Random } from './doc/random.mjs'

test('all additions count, whatever the order of deltas, merges and snapshots', () => {
  for (const [Counter, least] of [[GCounter, 0], [PnCounter, -5], [BoundedCounter, 0]]) {
    const [random, counters, deltas] = [new Random(1), [new Counter(), new Counter(), new Counter()], []]
    let total = 0
    for (let step = 0; step < 200; step++) {
      const [counter, amount] = [random.pick(counters), least + random.below(10)]
      const { version } = counter
      counter.add(amount)
      total += amount
      deltas.push(counter.deltaSince(version))
      random.pick(counters).apply(random.pick(deltas))
    }
    const [first, second, third] = counters
    for (const delta of deltas.toReversed()) first.apply(delta)
    second.merge(first)
    third.apply(first.save())
    assert.deepEqual([...counters, Counter.load(first.save())].map(counter => counter.value), [total, total, total, total])
  }
})

test('a counter reports its value, and refuses amounts that it cannot count', () => {
  const [counter, other, seen] = [new GCounter(), new GCounter(), []]
  const stop = counter.subscribe(value => seen.push(value))
  counter.add()
  other.add(2 ** 40)
  counter.merge(other)
  counter.merge(other)
  stop()
  counter.add()
  assert.deepEqual(seen, [0, 1, 2 ** 40 + 1])
  assert.throws(() => counter.add(-1), { name: 'RangeError', message: /must not be negative/ })
  assert.throws(() => counter.add(0.5), { name: 'TypeError', message: /must be an integer/ })
  assert.throws(() => counter.merge(new PnCounter()), /the same kind/)
  assert.equal(JSON.stringify({ counter }), `{"counter":${2 ** 40 + 2}}`)
})

test('shops that reload and lose messages sell their stock exactly once', () => {
  const [random, shops] = [new Random(2), [new BoundedCounter(), new BoundedCounter(), new BoundedCounter()]]
  shops[0].add(100)
  let sold = 0
  for (let step = 0; step < 600; step++) {
    const [index, amount, other] = [random.below(3), 1 + random.below(6), random.pick(shops)]
    const shop = shops[index]
    if (random.below(2) === 0) shop.merge(other)
    if (amount > shop.rights) {
      assert.throws(() => shop.take(amount), { name: 'RangeError', message: /not enough rights/ })
    } else if (random.below(3) === 0) {
      shop.take(amount)
      sold += amount
    } else {
      shop.transfer(amount, other.id)
    }
    shops[index] = BoundedCounter.load(shop.save(), { id: shop.id })
  }
  for (const shop of shops) for (const other of shops) shop.merge(other)
  assert.ok(sold > 90 && sold <= 100, `${sold} were sold`)
  assert.deepEqual(shops.map(shop => shop.value), Array(3).fill(100 - sold))
  assert.equal(shops.reduce((sum, shop) => sum + shop.rights, 0), 100 - sold)
})

test('a copy of a bounded counter has no rights, unless it is given the id', () => {
  const shop = new BoundedCounter()
  shop.add(3)
  const copy = BoundedCounter.load(shop.save())
  assert.deepEqual([copy.value, copy.rights, copy.rightsOf(shop.id)], [3, 0, 3])
  assert.throws(() => copy.take(), /has 0 and needs 1/)
})

test('a bounded counter shows that rights were spent twice after a restore', () => {
  const [shop, web] = [new BoundedCounter(), new BoundedCounter()]
  shop.add(5)
  const backup = shop.save()
  shop.transfer(4, web.id)
  web.merge(shop)
  web.take(4)
  assert.deepEqual([web.value, web.overspent, web.debtOf(web.id)], [1, 0, 0])

  // The restored shop does not know of the transfer, and its next edits take the place of it.
  const restored = BoundedCounter.load(backup, { id: shop.id })
  restored.take(2)
  restored.take(3)
  web.apply(restored.deltaSince())
  assert.deepEqual([web.value, web.overspent, web.debtOf(web.id)], [0, 4, 4])
  web.add(6)
  assert.deepEqual([web.value, web.overspent, web.debtOf(web.id)], [2, 0, 0])
})
