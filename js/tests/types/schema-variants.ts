// The compiler must accept this file, which has attachments, unions and recursive schemas. It never runs.
import {
  Doc,
  schema as s,
  type Attachment,
  type Infer,
  type ListSchema,
  type ObjectSchema,
  type SyncedDoc,
  type TextHandle,
} from '@sync-daemon/crdt'

type Same<A, B> = [A, B] extends [B, A] ? (0 extends 1 & A ? false : true) : false

/** `typeOf(value).is<Type>(true)` compiles only if the value has exactly that type. */
declare function typeOf<Actual>(value: Actual): { is: <Expected>(same: Same<Actual, Expected>) => Expected }
declare const doc: SyncedDoc

const Block = s.union('type', {
  note: s.object({ body: s.text() }),
  picture: s.object({ file: s.attachment(), width: s.number() }),
})
const page = doc.as(s.declared(s.object({ blocks: s.list(s.movable(Block)), main: s.optional(Block) })))
const blocks = page.at('blocks')

typeOf(blocks.toJSON()).is<
  (
    | { type: 'note'; body: string }
    | { type: 'picture'; file: Attachment | undefined; width: number }
    | s.UnknownVariant<'type'>
  )[]
>(true)
for (const block of blocks.toJSON()) {
  if (block.type === 'note') typeOf(block.body).is<string>(true)
  if (block.type === 'picture' && block.file) await doc.attachment(block.file)
}
page.reconcile(page.toJSON())
page.put('main', { type: 'note' })
const added = blocks.push({ type: 'picture', file: await doc.attach(new Uint8Array()) })
typeOf(added.variant).is<'note' | 'picture' | null>(true)
typeOf(added.as('note')?.at('body')).is<TextHandle | undefined>(true)
typeOf(added.as('picture')?.at('file').value).is<Attachment | undefined>(true)
blocks.moveHere(0, added)
await doc.copyWithAttachments(blocks, 0, added)

// @ts-expect-error: there is no such variant
blocks.push({ type: 'video' })
// @ts-expect-error: the tag is missing
blocks.push({ body: '' })
// @ts-expect-error: the field belongs to another variant
blocks.push({ type: 'note', width: 1 })
// @ts-expect-error: a file must be attached first
blocks.push({ type: 'picture', file: new Blob() })
// @ts-expect-error: only the parent can change the variant
added.as('note')?.put('type', 'picture')
// @ts-expect-error: a variant is an object
s.union('type', { note: s.text() })

const fields = { id: s.string(), title: s.text() }
type ItemSchema = ObjectSchema<typeof fields & { children: ListSchema<ItemSchema> }>
const Item: ItemSchema = s.object({ ...fields, children: s.list(s.movable(s.lazy(() => Item))) })

interface Outline {
  id: string
  title: string
  children: Outline[]
}
const item = new Doc().as(s.declared(Item))
typeOf(item.toJSON()).is<Outline>(true)
const grandchild = item
  .at('children')
  .push({ children: [{ title: 'Tea' }] })
  .at('children')
  .at(0)
typeOf(grandchild.at('title')).is<TextHandle>(true)
item.at('children').moveHere(0, grandchild)
// @ts-expect-error: a title is a string at each level
item.put('children', [{ children: [{ title: 1 }] }])
// @ts-expect-error: the list goes around the lazy schema
s.lazy(() => s.list(Item))

const File = s.object({ content: s.attachment() })
type EntrySchema = s.UnionSchema<
  'kind',
  { file: typeof File; folder: ObjectSchema<{ entries: ListSchema<EntrySchema> }> }
>
const Entry: EntrySchema = s.union('kind', {
  file: File,
  folder: s.object({ entries: s.list(s.lazy(() => Entry)) }),
})
declare const entry: Infer<typeof Entry>
if (entry.kind === 'folder') typeOf(entry.entries).is<Infer<typeof Entry>[]>(true)
