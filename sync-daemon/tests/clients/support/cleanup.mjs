// Cleanup in reverse order, so that clients stop reconnecting before their server gives up its port.

const stacks = new WeakMap()

/** Runs `cleanup` when the test `t` ends, before the cleanups that were deferred earlier. */
export function defer(t, cleanup) {
  if (!stacks.has(t)) {
    stacks.set(t, [])
    t.after(async () => {
      const errors = []
      for (const step of stacks.get(t).reverse()) await Promise.resolve().then(step).catch(error => errors.push(error))
      if (errors.length > 0) throw errors[0]
    })
  }
  stacks.get(t).push(cleanup)
}
