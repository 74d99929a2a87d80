// The binding for <textarea> and <input>, with real keystrokes and compositions in a browser.
/* global bind, bindInput, binding, changes, Doc, doc, errors, field, openDoc, remote, render, text */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { launch, newProfile, onlyIn, servePage } from './support/browser.mjs'

let browser, site
before(async () => {
  [browser, site] = await Promise.all([launch(), servePage(new URL('pages/input.mjs', import.meta.url))])
})
after(async () => {
  await browser?.close()
  site?.close()
})

/** A page whose element is bound to a text with this content. */
async function start(t, content = '', tag = 'textarea') {
  const page = await (await newProfile(t, browser)).newPage()
  await page.goto(site.origin)
  await page.evaluate(async ([content, tag]) => {
    await globalThis.ready
    globalThis.doc = new Doc()
    doc.text('body').insert(0, content)
    bind(doc.text('body'), tag)
  }, [content, tag])
  return page
}

const select = (page, start, end = start, direction) => page.evaluate(range => field.setSelectionRange(...range), [start, end, direction])
const splice = (page, ...edit) => page.evaluate(edit => remote(text => text.splice(...edit)), edit)

/** By default, the text must be what the element shows. */
async function expect(page, shown, content = shown.replace(/[|[\]]/g, '')) {
  assert.equal(await page.evaluate(() => globalThis.shown()), shown)
  assert.equal(await page.evaluate(() => text.toString()), content)
}

async function inputMethod(page) {
  const session = await page.context().newCDPSession(page)
  return {
    compose: text => session.send('Input.imeSetComposition', { text, selectionStart: text.length, selectionEnd: text.length }),
    commit: text => session.send('Input.insertText', { text }),
  }
}

test('the caret and the selection stay with their characters', async t => {
  const page = await start(t, 'one two three')
  await select(page, 7)
  await page.evaluate(() => remote(text => {
    text.insert(13, '!')
    text.insert(0, 'zero ')
  }))
  await expect(page, 'zero one two| three!')
  await splice(page, 12, 0, '?')
  await page.keyboard.type('s')
  await expect(page, 'zero one twos|? three!')

  await select(page, 5, 8, 'backward')
  await splice(page, 8, 0, '>')
  await splice(page, 5, 0, '<')
  await expect(page, 'zero <[one]> twos? three!')
  assert.equal(await page.evaluate(() => field.selectionDirection), 'backward')
  await splice(page, 4, 3, '')
  await expect(page, 'zero[ne]> twos? three!')
  await splice(page, 2, 6, '')
  await expect(page, 'ze|twos? three!')
})

// The caret jumped to the start, because the element had been empty in between.
test('the caret returns to its place when a deleted record is restored', async t => {
  const page = await start(t)
  await page.evaluate(() => {
    doc.reconcile({ cards: [{ id: 1, notes: 'hello there' }] }, { declared: true, text: ['/cards/*/notes'] })
    bind(doc.list('cards').map(0).text('notes'))
  })
  await select(page, 5)
  await page.evaluate(() => {
    globalThis.other = doc.fork()
    globalThis.otherUndo = new globalThis.UndoManager(globalThis.other)
    globalThis.other.list('cards').delete(0)
    doc.merge(globalThis.other)
  })
  await expect(page, '|')
  await page.evaluate(() => {
    globalThis.otherUndo.undo()
    doc.merge(globalThis.other)
  })
  await expect(page, 'hello| there')
  await page.keyboard.type('!')
  await expect(page, 'hello!| there')
})

test('among equal characters, the edit is where the caret was', async t => {
  const page = await start(t, 'aaaa')
  await page.evaluate(() => {
    globalThis.patches = []
    doc.onChange(({ patches }) => globalThis.patches.push(...patches.map(({ type, index }) => `${type} ${index}`)))
  })
  await select(page, 2)
  for (const key of ['a', 'Backspace', 'Backspace', 'Delete']) await page.keyboard.press(key)
  assert.deepEqual(await page.evaluate(() => globalThis.patches), ['insert 2', 'delete 2', 'delete 1', 'delete 1'])
  await splice(page, 0, 0, 'a')
  await expect(page, 'aa|a')
})

test('a remote edit neither scrolls the element nor gives it the focus', async t => {
  const page = await start(t, 'line\n'.repeat(200))
  // A browser may scroll to the caret in a later frame.
  const afterRendering = () => page.evaluate(() => new Promise(resolve => requestAnimationFrame(() => requestAnimationFrame(resolve))))
  await afterRendering()
  await page.evaluate(() => { field.scrollTop = 500 })
  await splice(page, 900, 0, 'new')
  await afterRendering()
  assert.equal(await page.evaluate(() => field.scrollTop), 500)
  await page.evaluate(() => field.blur())
  await splice(page, 0, 0, 'new')
  assert.equal(await page.evaluate(() => document.activeElement.tagName), 'BODY')
})

test('characters that share half of a surrogate pair are replaced whole', async t => {
  const page = await start(t, 'a😀b')
  // The first two share their high surrogate, and the last two their low one.
  for (const emoji of ['😁', '🈁']) {
    await select(page, 1, 3)
    await page.keyboard.insertText(emoji)
    await expect(page, `a${emoji}|b`)
  }
  await splice(page, 1, 0, '🈂')
  await page.keyboard.press('Backspace')
  await expect(page, 'a🈂|b')
})

test('the text keeps its line endings', async t => {
  const page = await start(t, 'one\r\ntwo\r\nthree')
  await select(page, 7)
  await page.keyboard.type('!\nnew')
  await expect(page, 'one\ntwo!\nnew|\nthree', 'one\r\ntwo!\r\nnew\r\nthree')
  await splice(page, 0, 0, 'zero\r\n')
  await expect(page, 'zero\none\ntwo!\nnew|\nthree', 'zero\r\none\r\ntwo!\r\nnew\r\nthree')
  await page.keyboard.press('Delete')
  await select(page, 3, 10)
  await page.keyboard.insertText('\n\n')
  await expect(page, 'zer\n\n|wo!\nnewthree', 'zer\r\n\r\nwo!\r\nnewthree')

  await page.evaluate(() => remote(text => text.set('a\rb\nc')))
  await select(page, 2)
  await page.keyboard.press('Enter')
  await expect(page, 'a\n\n|b\nc', 'a\r\r\nb\nc')
})

test('an <input> shows line breaks as spaces, and keeps them', async t => {
  const page = await start(t, 'one\r\ntwo\nthree', 'input')
  await select(page, 7)
  await page.keyboard.type('s')
  await expect(page, 'one twos| three', 'one\r\ntwos\nthree')
  await select(page, 4)
  await page.keyboard.press('Backspace')
  await expect(page, 'one|twos three', 'onetwos\nthree')
})

test('a composition survives remote edits around it, and is one step of undo', onlyIn(['chromium'], 'compose text'), async t => {
  const page = await start(t, 'ab cd')
  const { compose, commit } = await inputMethod(page)
  await select(page, 2)
  await compose('に')
  await splice(page, 0, 1, 'XYZ')
  await expect(page, 'abに| cd', 'XYZbに cd')
  await splice(page, 5, 1, '_')
  await compose('にほ')
  await expect(page, 'abにほ| cd', 'XYZbにほ_cd')
  // This lands inside the composition, and must outlast its replacement.
  await splice(page, 5, 0, '!')
  await commit('日本')
  await expect(page, 'XYZb日本|!_cd')
  await page.keyboard.press('Control+z')
  await expect(page, 'XYZb|!_cd')

  await compose('に')
  await splice(page, 0, 3, '')
  await compose('')
  await expect(page, 'b|!_cd')

  await compose('ん')
  await splice(page, 0, 0, '>')
  await page.evaluate(() => field.blur())
  await expect(page, '>bん|!_cd')
})

test('undo reverts only the edits of this element, by key, by menu and by call', async t => {
  const page = await start(t, 'one two')
  await select(page, 3, 7)
  await page.keyboard.press('Control+x')
  await page.keyboard.press('!')
  await splice(page, 0, 0, 'zero ')
  await page.keyboard.press('Control+z')
  await expect(page, 'zero one|')
  await page.evaluate(() => field.dispatchEvent(new InputEvent('beforeinput', { inputType: 'historyUndo', cancelable: true })))
  await expect(page, 'zero one two|')
  await page.keyboard.press('Control+z')
  await expect(page, 'zero one two|')
  await page.keyboard.press('Control+Shift+z')
  await page.keyboard.press('Control+y')
  await expect(page, 'zero one!|')

  // A step whose text another user has deleted is skipped.
  await splice(page, 8, 1, '')
  assert.equal(await page.evaluate(() => binding.undo()), true)
  await expect(page, 'zero one two|')
})

test('the element follows a text that is replaced, moved or removed', async t => {
  const page = await start(t, 'one two three')
  await select(page, 7)
  await page.evaluate(() => remote((_, other) => other.put('body', 'zero one two three four', { text: [''] })))
  await page.keyboard.type('s')
  await expect(page, 'zero one twos| three four')

  await page.evaluate(() => {
    doc.put('cards', [{ title: 'first' }, { title: 'second' }], { text: ['/*/title'] })
    bind(doc.list('cards').map(1).text('title'))
    field.setSelectionRange(3, 3)
    doc.transact(() => {
      doc.list('cards').map(0).text('title').insert(0, 'the ')
      text.insert(0, 'a ')
      doc.list('cards').move(1, 0)
    })
  })
  await expect(page, 'a sec|ond')
  await page.evaluate(() => doc.list('cards').delete(0, 1))
  await page.keyboard.type('x')
  await expect(page, '|')
  assert.match(await page.evaluate(() => errors.join()), /removed|deleted/)
})

test('a listener of the app may edit the text in the middle of a keystroke', async t => {
  const page = await start(t, 'ab')
  await page.evaluate(() => {
    document.addEventListener('input', () => text.insert(0, '<'), { capture: true, once: true })
    text.subscribe(content => /^<.*!$/.test(content) && text.insert(0, '¡'))
  })
  await select(page, 2)
  await page.keyboard.type('c!')
  assert.equal(await page.evaluate(() => field.value), '¡<abc!')
  await page.evaluate(() => binding.destroy())
  await page.keyboard.type('d')
  await expect(page, '¡<abc!d|', '¡<abc!')
})

test('the element follows a document whose copy is replaced, and is read-only once that is closed', async t => {
  const page = await start(t)
  await page.evaluate(async () => {
    globalThis.doc = await openDoc({ name: 'note' })
    bind(doc.text('body'))
  })
  await page.keyboard.type('dropped')
  await page.evaluate(() => doc.discard())
  await page.keyboard.press('Control+z')
  await expect(page, '|')
  await page.keyboard.press('x')
  await page.keyboard.press('Control+z')
  await page.keyboard.type('kept')
  await page.evaluate(() => doc.close())
  await page.keyboard.type('lost')
  await page.keyboard.press('Control+z')
  await expect(page, 'kept|')
  await page.evaluate(() => binding.destroy())
  assert.equal(await page.evaluate(() => field.readOnly), false)
  await page.evaluate(() => bind(text))
  assert.equal(await page.evaluate(() => field.readOnly), true)
})

test('a wrong argument is named', async t => {
  const page = await start(t)
  await assert.rejects(page.evaluate(() => bindInput(document.body, text)), /element must be a <textarea> or an <input>/)
  await assert.rejects(page.evaluate(() => bindInput(field, doc)), /text must be a TextHandle/)
  await assert.rejects(page.evaluate(() => bindInput(field, text)), /bound already/)
  await assert.rejects(page.evaluate(() => bindInput(Object.assign(document.createElement('input'), { type: 'email' }), text)), /type email/)
})

test('useInput keeps its binding across renders and form actions, and follows another text', async t => {
  const page = await start(t, 'first')
  await page.evaluate(() => render(undefined))
  assert.equal(await page.evaluate(() => field.readOnly), true)
  await page.evaluate(() => render(doc.text('body')))
  await page.evaluate(() => field.focus())
  await page.keyboard.press('End')
  await page.keyboard.press('!')
  await page.evaluate(() => render(doc.text('body')))
  await page.keyboard.press('Control+z')
  await expect(page, 'first|')

  await page.evaluate(() => new Promise(resolve => {
    field.form.addEventListener('reset', () => setTimeout(resolve))
    field.form.requestSubmit()
  }))
  await page.keyboard.press('End')
  await page.keyboard.press('?')
  await expect(page, 'first?|')

  await page.evaluate(() => render(doc.text('other')))
  await page.keyboard.type('second')
  assert.deepEqual(await page.evaluate(() => doc.toJSON()), { body: 'first?', other: 'second' })
  await page.evaluate(() => render(undefined))
  await expect(page, '|', 'first?')
})

test('random edits on both sides lose no character, also during compositions', onlyIn(['chromium'], 'compose text'), async t => {
  const page = await start(t)
  const failure = await page.evaluate(async () => {
    // Looking up fonts for these characters would take most of the time.
    field.hidden = true
    let seed = 1
    const random = limit => (seed = (seed * 48271) % 0x7fffffff) % limit
    // Each character but the line break occurs once, so the test can tell which must remain.
    let next = 0
    const fresh = lineBreak => Array.from({ length: random(4) }, () => (random(4) === 0 ? lineBreak : String.fromCodePoint((random(2) ? 0x4e00 : 0x20000) + next++))).join('')
    const alive = new Set()
    function randomEdit(content, lineBreak) {
      const characters = content.match(/\r\n|./gsu) ?? []
      const at = random(characters.length + 1)
      const [removed, insert] = [characters.slice(at, at + random(3)).join(''), fresh(lineBreak)]
      for (const character of removed) alive.delete(character)
      for (const character of insert) alive.add(character)
      return [characters.slice(0, at).join('').length, removed.length, insert]
    }
    const letters = characters => [...characters].filter(character => character > '\r').sort().join('')

    for (let round = 0; round < 300; round++) {
      const isComposing = random(2) === 0
      if (isComposing) field.dispatchEvent(new CompositionEvent('compositionstart'))
      for (let step = 0; step < 5; step++) {
        if (random(2) === 0) {
          text.splice(...randomEdit(text.toString(), '\r\n'))
        } else {
          const [from, length, insert] = randomEdit(field.value, '\n')
          field.setRangeText(insert, from, from + length, 'end')
          field.dispatchEvent(new InputEvent('input'))
        }
        if (random(2) === 0) await Promise.resolve()
      }
      if (isComposing) field.dispatchEvent(new CompositionEvent('compositionend'))
      await Promise.resolve()
      const content = text.toString()
      const isRight = field.value === content.replaceAll('\r\n', '\n') && letters(content) === letters(alive)
      if (!isRight) return { round, content, value: field.value }
    }
    return errors[0]
  })
  assert.equal(failure, undefined)
})

test("React's onChange hears of a keystroke that reverts a remote edit", async t => {
  const page = await start(t, 'a')
  await page.evaluate(() => render(doc.text('body')))
  await splice(page, 1, 0, 'b')
  assert.equal(await page.evaluate(() => field.value), 'ab')
  await page.evaluate(() => field.focus())
  await select(page, 2)
  await page.keyboard.press('Backspace')
  assert.deepEqual(await page.evaluate(() => changes), ['a'])
})

test('a typed emoji reaches the text whole', async t => {
  const page = await start(t)
  await page.keyboard.type('a😀b')
  await expect(page, 'a😀b|')
  assert.deepEqual(await page.evaluate(() => errors), [])
})
