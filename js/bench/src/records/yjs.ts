// Yjs has neither counters nor sets, so the votes are a plain number, and the labels are the keys of a map.

import { useSyncExternalStore } from 'react'
import * as Y from 'yjs'

import type { Collection, Issue, Issues } from './collection.js'

function issueOf(map: Y.Map<unknown>): Issue {
  const issue = map.toJSON()
  return { ...(issue as Issue), labels: Object.keys(issue.labels as object) }
}

export function create(): Collection {
  const doc = new Y.Doc()
  const issues = doc.getMap<Y.Map<unknown>>('issues')
  const read = (): Issues => Object.fromEntries(Array.from(issues, ([id, map]) => [id, issueOf(map)]))
  let snapshot: Issues | undefined
  // Yjs has no hook of its own. This one reads only the issues that have changed.
  const subscribe = (onChange: () => void) => {
    const observer = (events: Y.YEvent<Y.AbstractType<unknown>>[]) => {
      snapshot = { ...snapshot }
      for (const id of events.map(({ path }) => String(path[0]))) {
        const map = issues.get(id)
        if (map !== undefined) snapshot[id] = issueOf(map)
      }
      onChange()
    }
    issues.observeDeep(observer)
    return () => {
      issues.unobserveDeep(observer)
    }
  }
  return {
    add(all) {
      doc.transact(() => {
        for (const [id, issue] of Object.entries(all)) {
          const labels = new Y.Map(issue.labels.map((label) => [label, true]))
          issues.set(id, new Y.Map(Object.entries({ ...issue, body: new Y.Text(issue.body), labels })))
        }
      })
    },
    read,
    setTitle(id, title) {
      issues.get(id)?.set('title', title)
    },
    useIssues: () => useSyncExternalStore(subscribe, () => (snapshot ??= read())),
  }
}
