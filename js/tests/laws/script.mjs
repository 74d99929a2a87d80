// Draws and plays the script of a seed. A script has all that a run depends on.
import { Random } from '../doc/random.mjs'
import { Chooser } from './choice.mjs'
import { Violation } from './ledger.mjs'
import { Run } from './run.mjs'
import { drawSchema, Fresh } from './schema.mjs'
import { describe, shortest } from './shrink.mjs'

const STEPS = 40

/** What the schema says besides the types. */
const MODES = [
  { isDeclared: false, namesMovables: false },
  { isDeclared: false, namesMovables: true },
  { isDeclared: true, namesMovables: true },
  ...Array(3).fill({ isDeclared: true, namesMovables: false }),
]

/** Returns the first law that a seed breaks, with the shortest steps that were found to break it. */
export function checkSeed(seed, setTime) {
  const random = new Random(seed)
  const fresh = new Fresh(random)
  const schema = drawSchema(random)
  const mode = { ...random.pick(MODES), renamesFields: seed % 4 === 3 }
  const users = mode.isDeclared ? random.pick([1, 2, 2, 3]) : 1
  fresh.keepsTypesApart = users > 1
  const script = { schema, mode, users, start: fresh.value(schema), isInitial: random.below(3) === 0, steps: [] }

  const violation = violationOf(() => drawAndPlay(script, random, fresh, setTime))
  if (violation === undefined) return undefined
  return describe(...shortest(script, violation, candidate => violationOf(() => play(candidate, setTime))))
}

/** Each step is drawn from what its user sees at that point, so drawing and playing go together. */
function drawAndPlay(script, random, fresh, setTime) {
  const run = new Run(script, setTime)
  for (let count = 0; count < STEPS; count++) {
    const user = random.below(script.users)
    for (const step of new Chooser(random, fresh, script, run.desk(user)).steps()) {
      script.steps.push({ user, ...step })
      run.step({ user, ...step })
    }
  }
  run.finish()
}

function play(script, setTime) {
  const run = new Run(script, setTime)
  for (const step of script.steps) run.step(step)
  run.finish()
}

/** Every call is valid, so one that throws has broken the first law. */
function violationOf(run) {
  try {
    run()
    return undefined
  } catch (error) {
    return error instanceof Violation ? error : new Violation(`a call throws ${error.name}`, error.stack)
  }
}
