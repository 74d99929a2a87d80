// Base64, for the embedded module, for cursors and for versions.

/** Recent browsers have these, which are many times faster. */
interface Native {
  fromBase64?: (text: string) => Uint8Array<ArrayBuffer>
  toBase64?: () => string
}

/** A call with many more arguments can overflow the stack. */
const MAX_ARGUMENTS = 8192

export function fromBase64(text: string): Uint8Array<ArrayBuffer> {
  const native = (Uint8Array as Native).fromBase64?.(text)
  if (native !== undefined) return native
  const binary = atob(text)
  const bytes = new Uint8Array(binary.length)
  for (let index = 0; index < binary.length; index++) bytes[index] = binary.charCodeAt(index)
  return bytes
}

export function toBase64(bytes: Uint8Array): string {
  const native = (bytes as Native).toBase64?.()
  if (native !== undefined) return native
  let binary = ''
  for (let start = 0; start < bytes.length; start += MAX_ARGUMENTS)
    binary += Reflect.apply(
      String.fromCharCode,
      undefined,
      bytes.subarray(start, start + MAX_ARGUMENTS),
    ) as string
  return btoa(binary)
}
