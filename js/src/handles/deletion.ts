// Deletes by the rules of a declared shape, which send records to the trash. Typed and untyped handles share this.

import type { Engine } from '../engine.js'
import type { Locator } from '../locator.js'
import { pack } from '../packed.js'

/** The rules of a shape, each as its name and its pattern. */
export type Rules = string[][]

/** The rules for a handle that has none: in a declared document, every deleted map goes to the trash. */
export function defaultRules(engine: Engine): Rules | undefined {
  return engine.raw.isDeclared() ? [['declared']] : undefined
}

export function deleteValue(engine: Engine, value: Locator, rules: Rules): void {
  engine.raw.deleteValue(value, pack(rules))
  engine.updated('local')
}
