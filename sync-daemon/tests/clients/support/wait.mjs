// Waiting for conditions.
import { setTimeout as sleep } from 'node:timers/promises'

/** How long a condition may take. It only ends a test that would hang, so it is far above what a loaded machine needs. */
export const DEADLINE_MS = Number(process.env.DEADLINE_MS ?? 60_000)

/** Polls `condition` until it returns a truthy value, and returns that value. */
export async function until(description, condition, pauseMs = 10) {
  const deadline = Date.now() + DEADLINE_MS
  for (;;) {
    const value = await condition()
    if (value) return value
    if (Date.now() > deadline) throw new Error(`timed out waiting until ${description}`)
    await sleep(pauseMs)
  }
}

/** Waits for an event without polling. `listen` gets a function to call with the result. */
export function when(description, listen) {
  return new Promise((resolve, reject) => {
    setTimeout(() => reject(new Error(`timed out waiting until ${description}`)), DEADLINE_MS).unref()
    listen(resolve)
  })
}
