// The schema of the document. Whatever a peer has written, the app reads values of these types.

import { schema, type HandleOf } from '@sync-daemon/crdt'

/** The top nodes are the columns, and their children are the cards. A move is one operation, so it never duplicates a card. */
const board = schema.tree(schema.object({ title: schema.string(), votes: schema.counter() }))

export const Workspace = schema.object({ notes: schema.text(), board })

export type BoardHandle = HandleOf<typeof board>
export type Row = ReturnType<BoardHandle['toJSON']>[number]
