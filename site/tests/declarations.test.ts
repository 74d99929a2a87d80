// Checks that the readers of the API references find what is public, and refuse what they cannot describe.

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

import { sections, type Declaration } from '../reference/declarations.ts'
import { readKotlin } from '../reference/kotlin.ts'
import { readPython } from '../reference/python.ts'
import { readSwift } from '../reference/swift.ts'

const outline = (declarations: Declaration[]): string[] =>
  declarations.flatMap(({ signature, doc, members }) => [
    `${signature} // ${doc}`,
    ...outline(members).map((line) => `  ${line}`),
  ])

await test('Kotlin is read past strings, comments and a method that is named like a modifier', () => {
  const source = `
    /** A [Box]. */
    public class Box<T : Any> internal constructor(
        /** Its size. */
        val size: Int = 1,
        private val raw: Raw,
    ) : Base(raw) {
        /** Opens it. */
        public fun open(): String =
            open("} \${listOf("{")}", '}') /* } /* } */ */
        /** Its label. */
        public val label: Map<Int, String>
            get() = labels
        internal fun hidden() = 1
    }`
  assert.deepEqual(outline(readKotlin(source)), [
    'class Box<T : Any> : Base // A `Box`.',
    '  val size: Int // Its size.',
    '  fun open(): String // Opens it.',
    '  val label: Map<Int, String> // Its label.',
  ])
})

await test('Swift is read with its accessors, cases and extensions', () => {
  const source = `
    /// A box.
    public enum Box {
        /// It is empty.
        case empty
        /// Its label.
        public var label: String { get throws { "} \\(join("{"))" + #"\\"# } }
        func hidden() {}
    }
    struct Hidden { public var size = 1 }
    /// Comparisons.
    public extension Box {
        /// Compares two.
        static func == (a: Box, b: Box) -> Bool { true }
        private func hidden() {}
    }`
  assert.deepEqual(outline(readSwift(source)), [
    'enum Box // A box.',
    '  case empty // It is empty.',
    '  var label: String { get throws } // Its label.',
    'extension Box // Comparisons.',
    '  static func == (a: Box, b: Box) -> Bool // Compares two.',
  ])
})

await test('a public declaration without a doc comment is refused in each language', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'reference-'))
  t.after(() => {
    rmSync(folder, { recursive: true })
  })
  writeFileSync(join(folder, '__init__.py'), 'from ._box import Box')
  writeFileSync(
    join(folder, '_box.py'),
    'class Box:\n  "A box."\n  def fill(self): ...\n  def _hidden(self): ...',
  )

  const layers = {
    python: readPython(folder),
    kotlin: readKotlin('/** A box. */\npublic class Box {\n// Fills it.\npublic fun fill() {}\n}'),
    swift: readSwift('/// A box.\npublic struct Box {\n// Fills it.\npublic func fill() {}\n}'),
  }
  for (const [language, declarations] of Object.entries(layers)) {
    assert.throws(() => sections(language, declarations), /need a doc comment: Box\.fill$/)
  }
})

await test('source that the reader does not understand is refused', () => {
  assert.throws(
    () => readSwift('public macro shape()'),
    /cannot read the declaration `public macro shape\(\)`/,
  )
  assert.throws(() => readKotlin('public class Box {'), /a } is missing/)
  assert.throws(() => readKotlin('val name = "box'), /a string does not end/)
})
