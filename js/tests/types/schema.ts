// The compiler must accept this file. It checks the published declarations, and never runs.
import {
  BoundedCounter,
  Doc,
  GCounter,
  schema as s,
  type HandleOf,
  type Infer,
  type InitOf,
  type TextHandle,
} from '@sync-daemon/crdt'

type Same<A, B> = [A, B] extends [B, A] ? (0 extends 1 & A ? false : true) : false

/** `typeOf(value).is<Type>(true)` compiles only if the value has exactly that type. */
declare function typeOf<Actual>(value: Actual): { is: <Expected>(same: Same<Actual, Expected>) => Expected }

export const Card = s.object({
  title: s.string(),
  state: s.oneOf(['open', 'done']),
  hours: s.nullable(s.number()),
  notes: s.text(),
  votes: s.counter(),
  tags: s.set(s.string()),
})
export const Board = s.object({
  cards: s.list(Card),
  outline: s.tree(Card),
  people: s.record(Card),
  best: s.max(),
  names: s.list(s.string()),
})

interface CardData {
  title: string
  state: 'open' | 'done'
  hours: number | null
  notes: string
  votes: number
  tags: string[]
}

const doc = new Doc()
const board = doc.as(Board)
const draft: InitOf<typeof Card> = { title: 'cake', tags: ['food'], hours: undefined }
const card: HandleOf<typeof Card> = board.at('cards').push(draft)
const data: Infer<typeof Card> = card.toJSON()

typeOf(data).is<CardData>(true)
typeOf(board.toJSON().cards).is<CardData[]>(true)
typeOf(board.get('best')).is<number | undefined>(true)
typeOf(board.at('cards').get(0)).is<CardData | undefined>(true)
typeOf(board.at('cards').at(0).at('notes')).is<TextHandle>(true)
typeOf(board.at('people').at('ada').at('state').value).is<'open' | 'done'>(true)
typeOf(board.at('outline').toJSON()).is<{ id: string; depth: number; data: CardData }[]>(true)
typeOf([...card.at('tags')]).is<string[]>(true)
typeOf(BoundedCounter.load(new Uint8Array())).is<BoundedCounter>(true)
typeOf(doc.transact(() => card.get('votes'))).is<number>(true)
board.at('names').subscribe((names) => typeOf(names).is<string[]>(true))
board.at('outline').data(board.at('outline').create(data)).at('votes').add()
board.put('outline', board.get('outline'))
board.at('people').put('ada', { notes: 'hello' })

// Data that an interface describes can be written without a schema too.
declare const described: { cards: CardData[] }
doc.put('board', described)
doc.reconcile(described)
Doc.from(described).reconcile(doc.toJSON())
doc.list<CardData>('cards').push(data)

/* eslint-disable @typescript-eslint/no-unsafe-class-instance-assignment -- these lines are wrong on purpose */
// @ts-expect-error the check of types can fail
typeOf(data.votes).is<string>(true)
// @ts-expect-error the schema has no such field
board.at('card')
// @ts-expect-error the schema has no such field
board.at('cards').push({ titel: 'cake' })
// @ts-expect-error a counter holds a number
board.at('outline').create({ votes: '2' })
// @ts-expect-error it is not one of the names
card.put('state', 'closed')
// @ts-expect-error only a nullable field holds null
card.at('title').set(null)
// @ts-expect-error the set holds strings
card.at('tags').add(1)
// @ts-expect-error a plain string is not a text
export const title: TextHandle = card.at('title')
// @ts-expect-error a counter cannot be an element of a list
s.list(s.counter())
// @ts-expect-error a set holds only plain values
s.set(s.text())
// @ts-expect-error a document is a map
doc.as(s.list(Card))
// @ts-expect-error a date is not a value of a document
doc.put('when', new Date())
// @ts-expect-error not inside other data either
Doc.from({ cards: [{ when: new Date() }] })
// @ts-expect-error the counters are of different kinds
new BoundedCounter().merge(new GCounter())

const Place = s.object({ city: s.string(), since: s.date() })
const Trip = s.object({
  start: s.date(),
  end: s.nullable(s.date()),
  seen: s.log(s.date()),
  place: s.optional(Place),
})
const trip = doc.as(Trip)
typeOf(trip.toJSON()).is<{
  start: Date
  end: Date | null
  seen: Date[]
  place: { city: string; since: Date } | undefined
}>(true)
typeOf(trip.at('end').value).is<Date | null>(true)
typeOf(trip.at('place')).is<HandleOf<typeof Place>>(true)
typeOf(trip.get('place')?.since).is<Date | undefined>(true)
trip.put('place', { since: new Date() })
trip.at('seen').append(new Date())
doc.initialize({ start: new Date(), place: undefined }, Trip)
// @ts-expect-error a date is not written as its stored form
trip.put('start', '2030-01-31')
// @ts-expect-error an optional object is removed with delete
trip.put('place', undefined)
// @ts-expect-error only objects and records are optional
s.optional(s.string())
// @ts-expect-error an element of a list cannot be absent
s.list(s.optional(Place))
// @ts-expect-error a set cannot hold dates
s.set(s.date())

typeOf(doc.initialize({ names: ['ada'] }, Board)).is<boolean>(true)
doc.initialize({ notes: 'hello' }, { text: ['/notes'] })
// @ts-expect-error Initial content has to fit its schema.
doc.initialize({ names: [1] }, Board)

const renamed = new Doc().as(s.object({ summary: s.storedAs('notes', s.text()) }))
typeOf(renamed.toJSON()).is<{ summary: string }>(true)
typeOf(renamed.at('summary')).is<TextHandle>(true)
// @ts-expect-error The app knows the field only by its name.
renamed.get('notes')
