// The documents of the workspace benchmark.

export interface Note {
  title: string
  body: string
  rank: number
  isDone: boolean
}

export function noteOf(index: number): Note {
  const body = Array.from({ length: 40 }, (_, word) => `word${String((index * 31 + word * 17) % 997)}`).join(
    ' ',
  )
  return { title: `Note ${String(index)}`, body, rank: (index * 7919) % 10_007, isDone: index % 3 === 0 }
}
