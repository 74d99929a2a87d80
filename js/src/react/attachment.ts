import { isInert, type Attachment } from '../attachments/attachment.js'
import type { DownloadProgress } from '../attachments/download.js'
import type { SyncedDoc } from '../open.js'
import type { Store } from './store.js'

/** All fields are undefined at first. */
export interface LoadedAttachment {
  /** An object URL for an `img`, a `video` or a link. A file that could run scripts gets the type of a plain download. */
  url?: string
  progress?: DownloadProgress
  error?: Error
}

/** A store that loads an attachment, and keeps its URL for as long as it has a subscriber. */
export function attachmentStore(doc: SyncedDoc, attachment: Attachment): Store<LoadedAttachment> {
  let state: LoadedAttachment = {}
  return {
    subscribe(onChange) {
      const wanted = new AbortController()
      const settle = (next: () => LoadedAttachment) => {
        if (wanted.signal.aborted) return
        state = next()
        onChange()
      }
      const onProgress = (progress: DownloadProgress) => {
        settle(() => ({ progress }))
      }
      doc.attachment(attachment, { signal: wanted.signal, onProgress }).then(
        (blob) => {
          // An object URL has the origin of the app.
          settle(() => ({
            url: URL.createObjectURL(
              isInert(blob.type) ? blob : blob.slice(0, blob.size, 'application/octet-stream'),
            ),
          }))
        },
        (error: unknown) => {
          settle(() => ({ error: error instanceof Error ? error : new Error(String(error)) }))
        },
      )
      return () => {
        wanted.abort()
        if (state.url !== undefined) URL.revokeObjectURL(state.url)
        state = {}
      }
    },
    get: () => state,
  }
}
