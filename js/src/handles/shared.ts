// Gives equal calls the same handle, so that a framework which compares props, such as React with `memo`, sees no change.

type Known = Map<string, WeakRef<object>>

/** Everything here is held weakly, so a document or a handle that the app has dropped is still reclaimed. */
const known = new WeakMap<object, WeakMap<object, Known>>()

const reclaimed = new FinalizationRegistry<{ byAddress: Known; address: string }>(
  ({ byAddress, address }) => {
    // The address may have got a new object between the collection and this call.
    if (byAddress.get(address)?.deref() === undefined) byAddress.delete(address)
  },
)

/** The object that was made for this owner, type and address, if anything still holds it, or else a new one. */
export function shared<Made extends object>(
  owner: object,
  type: object,
  address: string,
  make: () => Made,
): Made {
  let byType = known.get(owner)
  if (byType === undefined) known.set(owner, (byType = new WeakMap()))
  let byAddress = byType.get(type)
  if (byAddress === undefined) byType.set(type, (byAddress = new Map<string, WeakRef<object>>()))

  const earlier = byAddress.get(address)?.deref()
  if (earlier !== undefined) return earlier as Made
  const made = make()
  byAddress.set(address, new WeakRef(made))
  reclaimed.register(made, { byAddress, address })
  return made
}
