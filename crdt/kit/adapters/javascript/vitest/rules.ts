export function higher(a: number, b: number): number {
  return Math.max(a, b)
}
