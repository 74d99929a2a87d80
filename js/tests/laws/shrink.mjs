// Makes a failing script short, and describes it.
import { copyOf, parts, pointer, remove } from './action.mjs'
import { show } from './ledger.mjs'
import { EXTRA_FIELDS, FIELDS } from './schema.mjs'

/** Takes one simplification after the other, as long as the script breaks the same law. `play` returns a script's violation. */
export function shortest(script, violation, play) {
  for (let hasShrunk = true; hasShrunk;) {
    hasShrunk = false
    let candidates = simplifications(script)
    for (let next = 0; next < candidates.length;) {
      const found = play(candidates[next])
      if (found?.law !== violation.law) {
        next++
        continue
      }
      script = candidates[next]
      violation = found
      candidates = simplifications(script)
      hasShrunk = true
    }
  }
  return [script, violation]
}

function simplifications(script) {
  const { steps, start, schema } = script
  const changes = steps.map((_, index) => ({ steps: steps.toSpliced(index, 1) })).reverse()
  if (script.isInitial) changes.push({ isInitial: false })
  changes.push(...smallerValues(start).map(start => ({ start })))
  const names = new Set(parts(schema).map(([path]) => path.at(-1)))
  changes.push(...EXTRA_FIELDS.filter(name => names.has(name)).map(name => withoutField(script, name)))
  for (const [index, step] of steps.entries()) {
    changes.push(...simplerActions(step.actions ?? []).map(actions => ({ steps: steps.with(index, { ...step, actions }) })))
  }
  return changes.map(change => ({ ...script, ...change }))
}

function simplerActions(actions) {
  return actions.flatMap((action, index) => {
    const changes = smallerValues(action.value).map(value => ({ value }))
    if (action.way !== 'direct') changes.push({ way: 'direct' })
    if (action.findsRecord) changes.push({ findsRecord: false })
    const simpler = changes.map(change => actions.with(index, { ...action, ...change }))
    return actions.length > 1 ? [actions.toSpliced(index, 1), ...simpler] : simpler
  })
}

/** The value without each of its elements and keyed entries. */
function smallerValues(value) {
  const paths = parts(value).map(([path]) => path).filter(path => path.length > 0 && !FIELDS.includes(path.at(-1)))
  return paths.map(path => {
    const smaller = copyOf(value)
    remove(smaller, path)
    return smaller
  })
}

/** Takes a field out of the schema and all values. A type that is used twice stays one type. */
function withoutField({ schema, start, steps }, name) {
  const smaller = structuredClone({ schema, start, steps })
  for (const [, part] of parts(smaller)) {
    if (typeof part === 'object') Reflect.deleteProperty(part, name)
  }
  return smaller
}

export function describe({ schema, mode, isInitial, start, steps }, { law, message }) {
  const describeStep = ({ user, actions, ...step }) => `user ${user}: ${actions?.map(describeAction).join('; ') ?? show(step)}`
  const app = `an app with ${describeType(schema)} and ${show(mode)} ${isInitial ? 'initializes' : 'writes'} ${show(start)}`
  return [`${law}: ${message}`, app, ...steps.map(describeStep)].join('\n  ')
}

function describeType({ kind, part, fields, hasId, doRemovalsWin }) {
  if (part !== undefined) return `${kind}(${describeType(part)})`
  if (fields === undefined) return doRemovalsWin ? 'removeWinsSet' : kind
  const described = Object.entries(fields).map(([name, type]) => `${name}: ${describeType(type)}`)
  return `{${[...(hasId ? ['id'] : []), ...described].join(', ')}}`
}

function describeAction({ edit, variant, value, from, path, way, depth, findsRecord }) {
  const what = [edit, variant, show(value), from && pointer(from)].filter(Boolean).join(' ')
  const call = way === 'direct' ? way : `${way} at depth ${depth}`
  return `${what} at ${pointer(path)} (${call}${findsRecord ? ', through findRecord' : ''})`
}
