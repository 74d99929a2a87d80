// What depends on a browser's storage: atomic writes, a full store, the end of a page, tabs and logout.
/* global Blocked, IndexedDbStore, crdt, doc, noise, start, storedTables */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { ENGINE, launch, newProfile, onlyIn, servePage } from './support/browser.mjs'
import { eventually } from './support/devices.mjs'
import { DEADLINE_MS } from './support/index.mjs'

const timeout = 5 * DEADLINE_MS
const QUOTA = 6_000_000
let browser, site

before(async () => {
  ;[browser, site] = await Promise.all([launch({ quota: QUOTA }), servePage(new URL('pages/storage.mjs', import.meta.url))])
})

after(async () => {
  await browser?.close()
  site?.close()
})

async function newTab(profile) {
  const tab = await profile.newPage()
  await tab.goto(site.origin)
  return tab
}

/** Loads the page, and opens the document as the global `doc`. */
async function load(tab) {
  await tab.goto(site.origin)
  await tab.evaluate(() => start())
  return tab
}

const openTab = async profile => load(await profile.newPage())
const expectIn = (tab, read, expected) => eventually(() => tab.evaluate(read), expected)

// After an explicit commit, Firefox made the rest of a write that had failed, and WebKit did not say why it had failed.
test('a write that fails changes nothing, and reports its cause', { timeout }, async t => {
  const tab = await newTab(await newProfile(t, browser))
  const outcomes = await tab.evaluate(async () => {
    const store = new IndexedDbStore()
    const guard = ['table', 'guard']
    await store.write({ changes: [{ key: guard, value: 'guard' }, { key: ['table', 'old'], value: 'old' }] })
    const changes = [{ key: ['table', 'new'], value: 'new' }, { key: ['table', 'old'] }]
    const writes = {
      blocked: { changes, unless: guard },
      urgent: { changes, unless: guard, isUrgent: true },
      removal: { changes: [{ key: ['table', 'old'] }], unless: guard },
      invalid: { changes: [...changes, { key: ['table', 'function'], value: () => {} }] },
    }
    const outcomes = {}
    for (const [name, write] of Object.entries(writes)) {
      const cause = await store.write(write).catch(error => (error instanceof Blocked ? 'Blocked' : error.name))
      outcomes[name] = [cause, await store.texts(['table'])]
    }
    return outcomes
  })
  const unchanged = ['guard', 'old']
  assert.deepEqual(outcomes, {
    blocked: ['Blocked', unchanged],
    urgent: ['Blocked', unchanged],
    removal: ['Blocked', unchanged],
    invalid: ['DataCloneError', unchanged],
  })
  assert.deepEqual(await tab.evaluate(() => storedTables()), ['table', 'table'])
})

const WITH_QUOTA = { timeout, ...onlyIn(['chromium', 'firefox'], 'limit the storage') }

async function newTabWithQuota(t) {
  const profile = await newProfile(t, browser)
  const tab = await newTab(profile)
  // Firefox has had its quota since the launch.
  if (ENGINE === 'chromium') {
    const devtools = await profile.newCDPSession(tab)
    await devtools.send('Storage.overrideQuotaForOrigin', { origin: site.origin, quotaSize: QUOTA })
  }
  return tab
}

// Firefox refuses to add a key in the first transaction after one that has found no room.
test('every write to a full store says that it is full, and keys can still be removed', WITH_QUOTA, async t => {
  const tab = await newTabWithQuota(t)
  const outcome = await tab.evaluate(async () => {
    const store = new IndexedDbStore()
    const write = change => store.write({ changes: [change], unless: ['guard'] })
    const errors = new Set()
    let count = 0
    for (const size of [2_000_000, 200_000, 20_000, 2000]) {
      for (let failures = 0; failures < 2;) {
        await write({ key: ['table', String(count++)], value: noise(size) }).catch(error => {
          errors.add(error.name)
          failures++
        })
      }
    }
    // The page of a user who returns to a full store has had no failure yet.
    const later = new IndexedDbStore()
    await later.write({ changes: [{ key: ['table'], isTree: true }], unless: ['guard'] })
    return { errors: [...errors], keys: await store.keys(['table']) }
  })
  assert.deepEqual(outcome, { errors: ['QuotaExceededError'], keys: [] })
})

// Firefox removed the records of a document although their replacement had found no room, and called a full store a failed one.
test('a full store keeps what it has confirmed, says that it is full, and allows a logout', WITH_QUOTA, async t => {
  const tab = await newTabWithQuota(t)
  // These values fit, but a compaction needs room for a second copy of them.
  const count = 70
  await load(tab)
  const confirmed = await tab.evaluate(async count => {
    let confirmed = 0
    try {
      for (; confirmed < count; confirmed++) {
        doc.put(`sketch ${confirmed}`, noise(50_000))
        await doc.whenStored()
      }
      await doc.close()
    } catch (error) {
      if (error.code !== 'storage-full') throw error
    }
    return confirmed
  }, count)
  assert.ok(confirmed > count / 2, `only ${confirmed} values were confirmed`)
  await load(tab)
  const found = await tab.evaluate(() => doc.keys().length)
  assert.ok(found >= confirmed, `${found} of ${confirmed} values are left`)

  const code = await tab.evaluate(size => {
    doc.put('photo', noise(size))
    return doc.whenStored().catch(error => error.code)
  }, QUOTA)
  assert.equal(code, 'storage-full')

  await tab.evaluate(() => crdt.logOut({ confirm: () => true }))
  assert.deepEqual(await tab.evaluate(() => storedTables()), ['ended'])
})

const endings = {
  reloaded: tab => tab.reload(),
  left: tab => tab.goto(`${site.origin}/elsewhere`),
  closed: tab => tab.close({ runBeforeUnload: true }),
}

// In WebKit, a page that was left during a transaction kept every other page from opening a document.
test('edits survive that are made while the page is reloaded, left or closed', { timeout }, async t => {
  const profile = await newProfile(t, browser)
  const expected = []
  for (const [how, end] of Object.entries(endings)) {
    // No other tab has the document open, or it would store the edits too.
    const tab = await openTab(profile)
    // Firefox ends the process of a closed tab, and stops the script that is running then.
    if (ENGINE !== 'firefox' || how !== 'closed') {
      await tab.evaluate(key => addEventListener('pagehide', () => doc.put(key, true)), `${how} pagehide`)
      expected.push(`${how} pagehide`)
    }
    await tab.evaluate(key => void doc.put(key, true), how)
    expected.push(how)
    await end(tab)
    await eventually(() => how !== 'closed' || tab.isClosed(), true)

    const next = await openTab(profile)
    await expectIn(next, () => doc.keys(), expected.toSorted())
    await expectIn(next, () => localStorage.length, 0)
    await next.close()
  }
})

// The edit waited for its document to be opened again, and ended with the page.
test('an edit of a closed document survives that is made while the page is reloaded or left', { timeout }, async t => {
  const profile = await newProfile(t, browser)
  const expected = ['before closing']
  for (const how of ['reloaded', 'left']) {
    for (const listener of ['first', 'last']) {
      const key = `${how}, as the ${listener} listener`
      const tab = await newTab(profile)
      await tab.evaluate(async ({ key, listener }) => {
        const flush = () => closed.put(key, true)
        if (listener === 'first') addEventListener('pagehide', flush)
        const workspace = await crdt.openWorkspace({ prefix: 'notes/' })
        const closed = await workspace.open('notes/a')
        closed.put('before closing', true)
        await closed.close()
        if (listener === 'last') addEventListener('pagehide', flush)
      }, { key, listener })
      expected.push(key)
      await endings[how](tab)

      const next = await newTab(profile)
      await next.evaluate(async () => {
        const workspace = await crdt.openWorkspace({ prefix: 'notes/' })
        globalThis.doc = await workspace.open('notes/a')
      })
      await expectIn(next, () => doc.keys(), expected.toSorted())
      assert.equal(await next.evaluate(() => doc.status.error?.message ?? 'none'), 'none')
      await next.close()
    }
  }
})

test('a page that returns from the back/forward cache finishes the writes that it had begun', { timeout }, async t => {
  const tab = await openTab(await newProfile(t, browser))
  const status = await tab.evaluate(async () => {
    const store = new IndexedDbStore()
    await store.texts(['table'])
    const write = value => store.write({ changes: [{ key: ['table', value], value }], isUrgent: true })
    doc.put('draft', true)
    const before = write('before')
    dispatchEvent(new PageTransitionEvent('pagehide', { persisted: true }))
    const during = write('during')
    await new Promise(resolve => setTimeout(resolve))
    dispatchEvent(new PageTransitionEvent('pageshow', { persisted: true }))
    await Promise.all([before, during, doc.whenStored()])
    return { texts: await store.texts(['table']), error: doc.status.error }
  })
  assert.deepEqual(status, { texts: ['before', 'during'], error: undefined })
})

test('an edit at the end of a page needs no room in localStorage if the browser can commit early', { timeout, skip: ENGINE !== 'chromium' && 'only Chromium can' }, async t => {
  const tab = await openTab(await newProfile(t, browser))
  await tab.evaluate(() => {
    Storage.prototype.setItem = () => {
      throw new DOMException('there is no room', 'QuotaExceededError')
    }
    addEventListener('pagehide', () => doc.put('draft', true))
  })
  await load(tab)
  await expectIn(tab, () => doc.keys(), ['draft'])
})

test('tabs share their edits, and end when a script deletes the database', { timeout }, async t => {
  const profile = await newProfile(t, browser)
  const tabs = [await openTab(profile), await openTab(profile)]
  await Promise.all(tabs.map((tab, index) => tab.evaluate(index => doc.put(`tab ${index}`, true), index)))
  for (const tab of tabs) await expectIn(tab, () => doc.keys(), ['tab 0', 'tab 1'])
  for (const tab of tabs) await tab.evaluate(() => doc.whenStored())

  await tabs[0].evaluate(() => new Promise(resolve => (indexedDB.deleteDatabase('sync-daemon').onsuccess = () => resolve())))
  for (const tab of tabs) await expectIn(tab, () => doc.status.error?.code, 'logged-out')
})

/** Each keeps the news of a logout from a tab. */
const absences = {
  suspended: {
    open: async tab => {
      await tab.evaluate(async () => {
        await start()
        doc.put('entry', 'private')
        await doc.whenStored()
        dispatchEvent(new PageTransitionEvent('pagehide', { persisted: true }))
      })
    },
    comeBack: () => {
      dispatchEvent(new PageTransitionEvent('pageshow', { persisted: true }))
      doc.put('draft', 'more')
    },
  },
  'without BroadcastChannel': {
    open: async tab => {
      await tab.evaluate(async () => {
        globalThis.BroadcastChannel = undefined
        await start()
        doc.put('entry', 'private')
        await doc.whenStored()
      })
    },
    /** It writes as a page does that is about to end. */
    comeBack: () => {
      doc.put('draft', 'more')
      dispatchEvent(new Event('beforeunload'))
    },
  },
}

// In Firefox, the next write of such a tab removed the mark of the logout.
for (const [how, { open, comeBack }] of Object.entries(absences)) {
  test(`a tab that has missed a logout restores nothing: ${how}`, { timeout }, async t => {
    const profile = await newProfile(t, browser)
    const [absent, other] = [await newTab(profile), await newTab(profile)]
    await open(absent)
    await other.evaluate(() => crdt.logOut({ confirm: () => true }))
    await absent.evaluate(comeBack)
    await expectIn(absent, () => [doc.status.error?.code, doc.toJSON()], ['logged-out', {}])
    assert.deepEqual(await other.evaluate(() => storedTables()), ['ended'])
    await expectIn(other, () => localStorage.length, 0)
  })
}
