// The form and the read-only view of the app in examples/web.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from './support/devices.mjs'
import { badge, button, choose, note, reloadOffline, startWithUsers } from './support/example.mjs'

const form = page => page.getByRole('form', { name: 'Details' })
const field = (page, name) => form(page).getByLabel(name)
const shows = (page, values) => eventually(() => Promise.all(['Owner', 'Stage', 'Summary'].map(name => field(page, name).inputValue())), values)

// These share one start, which takes longer than each of them.
test('two writers and a guest', async t => {
  const { users } = await startWithUsers(t, ['Ada', 'Bo', 'Guest'])
  for (const page of users) {
    await choose(page, 'Launch plan')
    await page.getByText('Details', { exact: true }).click()
  }
  await t.test('a form keeps what a colleague has saved while it was open', () => saveForms(users))
  await t.test('the guest can change nothing, also offline', () => readAsGuest(users))
})

async function saveForms(users) {
  const [ada, bo, guest] = users
  await field(ada, 'Summary').fill('We launch on Friday.')
  await button(ada, 'Save').click()
  await shows(bo, ['', 'draft', 'We launch on Friday.'])

  await field(ada, 'Owner').fill('Ada')
  await field(ada, 'Summary').fill('We launch on Friday. Bring cake.')
  await field(bo, 'Owner').fill('Bo')
  await field(bo, 'Stage').selectOption('final')
  await field(bo, 'Summary').fill('Urgent: We launch on Friday.')
  await button(bo, 'Save').click()
  // Edits arrive in order, so Ada has Bo's form once she sees this one.
  await note(bo).getByRole('checkbox').first().check()
  await eventually(() => note(ada).getByRole('checkbox').first().isChecked(), true)
  await shows(guest, ['Bo', 'final', 'Urgent: We launch on Friday.'])
  await shows(ada, ['Ada', 'draft', 'We launch on Friday. Bring cake.'])

  await button(ada, 'Save').click()
  const merged = ['Ada', 'final', 'Urgent: We launch on Friday. Bring cake.']
  for (const page of users) await shows(page, merged)
  assert.match(await form(ada).getByRole('status').textContent(), /had set the owner to “Bo”.*also changed the summary/)

  await field(ada, 'Owner').fill('Nobody')
  await button(ada, 'Cancel').click()
  await shows(ada, merged)
  assert.ok(await button(ada, 'Save').isDisabled())
}

async function readAsGuest([ada, , guest]) {
  const controls = page => Promise.all(['New note', 'Delete note', 'Add picture', 'Bold', 'Save'].map(name => button(page, name).count()))
  async function assertReadOnly() {
    await guest.getByText('You can read this note, but not change it.').waitFor()
    await eventually(() => controls(guest), [0, 0, 0, 0, 0])
    assert.ok(await field(guest, 'Owner').isDisabled())
    const before = await note(guest).evaluate(({ editor }) => editor.getJSON())
    await note(guest).getByText('Everyone here').click()
    await guest.keyboard.type('Mine')
    await note(guest).getByRole('checkbox').last().click()
    assert.deepEqual(await note(guest).evaluate(({ editor }) => editor.getJSON()), before)
    assert.ok(await guest.getByTitle('Drag to move').isHidden())
  }

  assert.deepEqual(await controls(ada), [1, 1, 1, 1, 1])
  await assertReadOnly()
  await badge(guest, 'Saved')
  await reloadOffline(guest)
  await guest.getByText('Details', { exact: true }).click()
  await assertReadOnly()
  await badge(guest, 'Offline')
}
