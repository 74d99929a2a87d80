// A form with a Save button. Nothing reaches the note before that is pressed, and saving keeps what others have saved meanwhile.

import type { SyncedDoc } from '@sync-daemon/crdt'
import { useDraft } from '@sync-daemon/crdt/react'
import { useState } from 'react'

import { NoteFields, STAGES } from './model'

export function Details({ doc, isReadOnly }: { doc: SyncedDoc; isReadOnly: boolean }) {
  const { value, set, isDirty, save, reset } = useDraft(doc.as(NoteFields).at('details'))
  const [notices, setNotices] = useState<string[]>([])

  function change(fields: Partial<typeof value>) {
    set({ ...value, ...fields })
    setNotices([])
  }

  function submit() {
    const { overlaps } = save()
    setNotices(
      overlaps.map(({ path, theirs }) =>
        path === '/summary'
          ? 'Someone else has also changed the summary. It now has both changes.'
          : `Someone else had set the ${path.slice(1)} to “${String(theirs)}”. You have replaced that.`,
      ),
    )
  }

  return (
    <details className="details">
      <summary>Details{isDirty && ' (not saved)'}</summary>
      <form
        aria-label="Details"
        onSubmit={(event) => {
          event.preventDefault()
          submit()
        }}
      >
        <fieldset disabled={isReadOnly}>
          <label>
            Owner
            <input value={value.owner} onChange={({ target }) => change({ owner: target.value })} />
          </label>
          <label>
            Stage
            <select
              value={value.stage}
              onChange={({ target }) => change({ stage: target.value as typeof value.stage })}
            >
              {STAGES.map((stage) => (
                <option key={stage}>{stage}</option>
              ))}
            </select>
          </label>
          <label>
            Summary
            <input value={value.summary} onChange={({ target }) => change({ summary: target.value })} />
          </label>
        </fieldset>
        <div hidden={isReadOnly && !isDirty}>
          <button className="primary" disabled={isReadOnly || !isDirty}>
            Save
          </button>
          <button type="button" disabled={!isDirty} onClick={reset}>
            Cancel
          </button>
        </div>
        <p role="status">{notices.join(' ')}</p>
      </form>
    </details>
  )
}
