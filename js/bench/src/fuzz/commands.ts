/** The edits with which `crdt-fuzz external` tests each library. */

export interface Pick {
  below(n: number): number
  flip(): boolean
  oneOf<T>(items: readonly T[]): T
}

export type Command =
  | [action: 'type', at: number, text: string]
  | [action: 'erase', at: number, length: number]
  | [action: 'mark', from: number, to: number, key: 'bold' | 'link', isOn: boolean]
  | [action: 'insert', at: number, value: number]
  | [action: 'remove', at: number]
  | [action: 'move', from: number, to: number]
  | [action: 'put', key: string, value: number]
  | [action: 'delete', key: string]
  | [action: 'count', by: number]
  | [action: 'plant']
  | [action: 'reparent', node: number, parent: number]

/** The lengths of a document's text, list and tree. */
export interface Sizes {
  text: number
  list: number
  tree: number
}

/** The actions that every library has. */
export const COMMON: Command[0][] = ['type', 'erase', 'insert', 'remove', 'put', 'delete', 'mark']

/** The environment variable WITHOUT lists actions to leave out, such as `mark,move`. */
const WITHOUT = process.env.WITHOUT?.split(',') ?? []

/** Chooses one of the actions. If there is nothing for it to work on, chooses one that creates something. */
export function pickCommand(pick: Pick, actions: Command[0][], { text, list, tree }: Sizes): Command {
  const action = pick.oneOf(actions.filter((action) => !WITHOUT.includes(action)))
  switch (action) {
    case 'type':
    case 'erase':
    case 'mark': {
      if (action === 'type' || text === 0)
        return ['type', pick.below(text + 1), pick.oneOf(['a', 'é', 'word'])]
      const at = pick.below(text)
      const length = 1 + pick.below(Math.min(text - at, 4))
      return action === 'erase'
        ? [action, at, length]
        : [action, at, at + length, pick.oneOf(['bold', 'link']), pick.below(3) < 2]
    }
    case 'insert':
    case 'remove':
    case 'move':
      if (action === 'insert' || list === 0) return ['insert', pick.below(list + 1), pick.below(100)]
      return action === 'remove' ? [action, pick.below(list)] : [action, pick.below(list), pick.below(list)]
    case 'put':
      return [action, pick.oneOf(['x', 'y']), pick.below(100)]
    case 'delete':
      return [action, pick.oneOf(['x', 'y'])]
    case 'count':
      return [action, 1 + pick.below(3)]
    case 'plant':
    case 'reparent':
      return action === 'plant' || tree < 2 ? ['plant'] : [action, pick.below(tree), pick.below(tree)]
  }
}

/** Each character with its attributes, because libraries split a text into runs in different ways. */
export function characters(runs: { text: string; attributes?: object | undefined }[]): unknown[] {
  return runs.flatMap(({ text, attributes = {} }) => {
    const marks = Object.entries(attributes).filter(([, value]) => value !== null)
    return Array.from(text, (character) => [character, ...marks.map(([key]) => key).sort()].join(' '))
  })
}
