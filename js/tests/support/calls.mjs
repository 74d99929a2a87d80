import { RawDoc } from '../../dist/generated/bindings.js'

/** How often each method of a document in WebAssembly is called during the work. */
export function callsDuring(work) {
  const calls = {}
  const methods = Object.getOwnPropertyNames(RawDoc.prototype).filter(name => name !== 'constructor').map(name => [name, RawDoc.prototype[name]])
  for (const [name, method] of methods) {
    RawDoc.prototype[name] = function (...args) {
      calls[name] = (calls[name] ?? 0) + 1
      return method.apply(this, args)
    }
  }
  try {
    work()
  } finally {
    Object.assign(RawDoc.prototype, Object.fromEntries(methods))
  }
  return calls
}
