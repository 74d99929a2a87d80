import { useQuery, useStatus } from '@sync-daemon/crdt/react'
import MiniSearch from 'minisearch'
import { useEffect, useMemo, useState } from 'react'

import { createNote, type Notes } from './model'

const PAGE_SIZE = 20

/** The names of the notes that match, or undefined without a search. The index exists only during one, so the app starts without it. */
function useSearch(notes: Notes, words: string): Set<unknown> | undefined {
  const [latest, setLatest] = useState<{ index: MiniSearch }>()
  const isSearching = words.trim() !== ''
  useEffect(() => {
    if (!isSearching) return
    const index = new MiniSearch({
      fields: ['title', 'text'],
      searchOptions: { prefix: true, combineWith: 'AND' },
    })
    return notes.onRow((id, row) => {
      if (index.has(id)) index.discard(id)
      if (row) index.add({ id, ...row })
      setLatest({ index })
    })
  }, [notes, isSearching])
  return useMemo(
    () => (isSearching ? new Set(latest?.index.search(words).map(({ id }): unknown => id)) : undefined),
    [latest, words, isSearching],
  )
}

export function NoteList({ notes, selected }: { notes: Notes; selected: string | undefined }) {
  const [{ words, offset }, setView] = useState({ words: '', offset: 0 })
  const { canWrite } = useStatus(notes)
  const hits = useSearch(notes, words)
  const where = (_: unknown, name: string) => hits?.has(name) ?? true
  const { rows, names, total, isComplete } = useQuery(
    notes,
    { where, orderBy: 'createdAt', descending: true, offset, limit: PAGE_SIZE },
    [hits],
  )
  // The last page goes away with its last note.
  if (offset > 0 && offset >= total) setView({ words, offset: offset - PAGE_SIZE })

  async function add() {
    location.hash = await createNote(notes)
    setView({ words: '', offset: 0 })
  }

  return (
    <nav aria-label="Notes">
      <div className="bar">
        <input
          type="search"
          aria-label="Search"
          placeholder="Search"
          value={words}
          onChange={({ target }) => setView({ words: target.value, offset: 0 })}
        />
        <button className="primary" hidden={canWrite === false} onClick={() => void add()}>
          New note
        </button>
      </div>
      <div className="rows">
        {names.map((name, at) => (
          <a key={name} href={`#${name}`} aria-current={name === selected}>
            <b>{rows[at]?.title}</b>
            <span>{rows[at]?.text.slice(0, 100)}</span>
          </a>
        ))}
        {total === 0 && (
          <p className="hint">{isComplete ? 'No notes.' : 'The notes have not arrived yet.'}</p>
        )}
      </div>
      <div className="bar pages" hidden={total <= PAGE_SIZE}>
        <button disabled={offset === 0} onClick={() => setView({ words, offset: offset - PAGE_SIZE })}>
          Newer
        </button>
        {offset + 1}–{offset + rows.length} of {total}
        <button
          disabled={offset + PAGE_SIZE >= total}
          onClick={() => setView({ words, offset: offset + PAGE_SIZE })}
        >
          Older
        </button>
      </div>
    </nav>
  )
}
