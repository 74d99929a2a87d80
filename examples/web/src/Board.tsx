import { DragDropContext, Draggable, Droppable, type DragStart, type DropResult } from '@hello-pangea/dnd'
import type { Presence } from '@sync-daemon/crdt'
import { usePeers, useValue } from '@sync-daemon/crdt/react'
import { useState, type KeyboardEvent } from 'react'

import type { BoardHandle, Row } from './model'
import { userOf } from './People'

interface Props {
  board: BoardHandle
  presence: Presence
}

/** A tree lists each node before its children. */
function columnsOf(rows: Row[]) {
  const columns: (Row & { cards: Row[] })[] = []
  for (const row of rows) {
    if (row.depth === 0) columns.push({ ...row, cards: [] })
    else columns.at(-1)?.cards.push(row)
  }
  return columns
}

export function Board({ board, presence }: Props) {
  const rows = useValue(board)
  // The cards must not shift under the pointer, so others' edits show when a drag has ended.
  const [rowsBeforeDrag, setRowsBeforeDrag] = useState<Row[]>()

  function lift({ draggableId: card }: DragStart) {
    setRowsBeforeDrag(rows)
    presence.update({ dragging: card })
  }

  function drop({ draggableId: card, source, destination }: DropResult) {
    setRowsBeforeDrag(undefined)
    presence.update({ dragging: undefined })
    if (!destination || (destination.droppableId === source.droppableId && destination.index === source.index)) return
    // Someone may have deleted or moved cards during the drag.
    const { droppableId: column, index } = destination
    if (!board.has(card) || !board.has(column)) return
    const others = board.children(column).filter((id) => id !== card)
    board.move(card, column, Math.min(index, others.length))
  }

  function add({ key, nativeEvent, currentTarget: input }: KeyboardEvent<HTMLInputElement>, column: string) {
    const title = input.value.trim()
    if (key !== 'Enter' || nativeEvent.isComposing || title === '') return
    board.create({ title }, column)
    input.value = ''
  }

  return (
    <DragDropContext onBeforeDragStart={lift} onDragEnd={drop}>
      <div className="board">
        {columnsOf(rowsBeforeDrag ?? rows).map(({ id, data, cards }) => (
          <section key={id} className="column" aria-label={data.title}>
            <h2>
              {data.title} <small>{cards.length}</small>
            </h2>
            <Droppable droppableId={id}>
              {({ innerRef, droppableProps, placeholder }) => (
                <div className="cards" ref={innerRef} {...droppableProps}>
                  {cards.map((card, index) => (
                    <Card key={card.id} card={card} index={index} board={board} presence={presence} />
                  ))}
                  {placeholder}
                </div>
              )}
            </Droppable>
            <input aria-label={`Add a card to ${data.title}`} placeholder="+ Add a card" enterKeyHint="done" onKeyDown={(event) => add(event, id)} />
          </section>
        ))}
      </div>
    </DragDropContext>
  )
}

function Card({ card: { id, data }, index, board, presence }: Props & { card: Row; index: number }) {
  const [mover] = [...usePeers(presence).values()].filter(({ dragging }) => dragging === id).map(userOf)
  return (
    <Draggable draggableId={id} index={index}>
      {({ innerRef, draggableProps, dragHandleProps }, { isDragging }) => (
        <div className={isDragging ? 'card lifted' : 'card'} ref={innerRef} {...draggableProps}>
          <p {...dragHandleProps}>{data.title}</p>
          <footer>
            <button className="votes" title="Vote for this card" onClick={() => board.data(id).at('votes').add(1)}>
              ▲ {data.votes}
            </button>
            <button className="delete" aria-label={`Delete ${data.title}`} onClick={() => board.delete(id)}>
              ×
            </button>
          </footer>
          {mover && (
            <div className="mover" style={{ color: mover.color }}>
              <span>{mover.name} is moving this</span>
            </div>
          )}
        </div>
      )}
    </Draggable>
  )
}
