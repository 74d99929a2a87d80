/** Adds a name to a set or removes it. Returns whether the set has changed. */
export function toggle(names: Set<string>, name: string, isMember: boolean): boolean {
  if (names.has(name) === isMember) return false
  if (isMember) names.add(name)
  else names.delete(name)
  return true
}
