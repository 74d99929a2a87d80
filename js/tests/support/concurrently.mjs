// Makes concurrent edits through a schema.
import assert from 'node:assert/strict'

/** Runs each edit on a fork of its own, checks that the forks converge, and returns the typed handle of one. */
export function concurrently(doc, schema, firstEdit, secondEdit) {
  const [first, second] = [doc.fork(), doc.fork()]
  firstEdit(first.as(schema))
  secondEdit(second.as(schema))
  first.merge(second)
  second.merge(first)
  assert.deepEqual(first.toJSON(), second.toJSON())
  return first.as(schema)
}
