// What the records workload needs from a library: a collection of issues by their ids.

export interface Issue {
  title: string
  body: string
  done: boolean
  rank: number
  votes: number
  labels: string[]
}

export type Issues = Record<string, Issue>

export interface Collection {
  /** Adds each issue with a call of its own, all in one transaction. */
  add(issues: Issues): void
  read(): Issues
  setTitle(id: string, title: string): void
  /** A React hook. Its result keeps the unchanged issues as the same objects. */
  useIssues(): Issues
}
