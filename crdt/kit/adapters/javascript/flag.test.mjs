// Run with `node --test`. To see a test fail with its picture, pass 'WrongFlag' in the first test.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { check } from './crdt-fuzz.mjs'

const flags = new URL('flag.mjs', import.meta.url)

test('the flag converges', async () => {
  await check(flags, 'Flag', '--schedules', '1000')
})

test('the missing rule for ties is found', async () => {
  await assert.rejects(check(flags, 'WrongFlag'), /law broken: commutative.*\n.* shrunk to 2\n/)
})
