// `check` takes a class that only Vitest can import. .ci/adapters runs this.
import { afterEach, expect, test, vi } from 'vitest'
import { Highest } from '@/highest'
import { higher } from '@/rules'
import { check } from '../crdt-fuzz.mjs'

vi.mock('@/rules', { spy: true })

const OPTIONS = ['--schedules', '20', '--fresh']

afterEach(() => {
  vi.resetAllMocks()
  vi.useRealTimers()
})

test('TypeScript with an alias passes, also with fake timers', async ({ signal }) => {
  vi.useFakeTimers()
  expect(await check(Highest, ...OPTIONS, signal)).toMatch(/^Highest +ok/)
  expect(higher).toHaveBeenCalled()
})

test('the class sees a mocked module', async () => {
  vi.mocked(higher).mockImplementation((a, b) => a + b)
  await expect(check(Highest, ...OPTIONS)).rejects.toThrow(/^law broken: /)
})

test('an exception names the line in TypeScript', async () => {
  vi.mocked(higher).mockImplementation(() => {
    throw new RangeError('too high')
  })
  await expect(check(Highest, ...OPTIONS)).rejects.toThrow(/too high[^]*highest\.ts:17/)
})

test('a class in the test may be async', async () => {
  class Later {
    items = new Set<number>()
    static spec = 'grow-only-set'

    async edit(_now: number, [, item]: [string, number]): Promise<void> {
      this.items.add(await Promise.resolve(item))
    }

    async merge(other: Later): Promise<void> {
      for (const item of other.items) await this.edit(0, ['add', item])
    }

    view(): Promise<Set<number>> {
      return Promise.resolve(this.items)
    }
  }
  await check(Later, ...OPTIONS)
})
