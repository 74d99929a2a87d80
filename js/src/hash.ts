/** A 53-bit hash of a text. It tells texts apart by chance, and is no protection against someone who chooses them. */
export function hashOf(text: string): number {
  let [low, high] = [0x811c9dc5, 0x2545f491]
  for (let index = 0; index < text.length; index++) {
    low = Math.imul(low ^ text.charCodeAt(index), 0x9e3779b1)
    high = Math.imul(high ^ (low >>> 13), 0x85ebca6b) + low
    low ^= high >>> 15
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0)
}
