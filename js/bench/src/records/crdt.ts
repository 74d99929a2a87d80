import { Doc, schema } from '../../../dist/node.js'
import { useValue } from '../../../dist/react.js'
import type { Collection } from './collection.js'

const Issue = schema.object({
  title: schema.string(),
  body: schema.text(),
  done: schema.boolean(),
  rank: schema.number(),
  votes: schema.counter(),
  labels: schema.set(schema.string()),
})

export function create(): Collection {
  const doc = new Doc()
  const issues = doc.map('issues').as(schema.record(Issue))
  return {
    add(all) {
      doc.transact(() => {
        for (const [id, issue] of Object.entries(all)) issues.put(id, issue)
      })
    },
    read: () => issues.toJSON(),
    setTitle(id, title) {
      issues.at(id).put('title', title)
    },
    useIssues: () => useValue(issues),
  }
}
