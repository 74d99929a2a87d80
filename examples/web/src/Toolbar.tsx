import { useEditorState, type ChainedCommands, type Editor } from '@tiptap/react'
import type { ReactNode } from 'react'

interface Tool {
  label: string
  symbol?: ReactNode
  /** The mark or node that the button toggles. */
  type?: string
  command: (chain: ChainedCommands) => ChainedCommands
}

const TOOLS: Tool[] = [
  { label: 'Undo', command: (chain) => chain.undo() },
  { label: 'Redo', command: (chain) => chain.redo() },
  { label: 'Bold', symbol: <b>B</b>, type: 'bold', command: (chain) => chain.toggleBold() },
  { label: 'Italic', symbol: <i>I</i>, type: 'italic', command: (chain) => chain.toggleItalic() },
  { label: 'Strikethrough', symbol: <s>S</s>, type: 'strike', command: (chain) => chain.toggleStrike() },
]

const BLOCK_TOOLS: Tool[] = [
  { label: 'Heading', type: 'heading', command: (chain) => chain.toggleHeading({ level: 2 }) },
  {
    label: 'Bulleted list',
    symbol: '• List',
    type: 'bulletList',
    command: (chain) => chain.toggleBulletList(),
  },
  {
    label: 'Numbered list',
    symbol: '1. List',
    type: 'orderedList',
    command: (chain) => chain.toggleOrderedList(),
  },
  { label: 'Task list', type: 'taskList', command: (chain) => chain.toggleTaskList() },
  { label: 'Quote', type: 'blockquote', command: (chain) => chain.toggleBlockquote() },
  { label: 'Insert table', symbol: 'Table', command: (chain) => chain.insertTable() },
]

const TABLE_TOOLS: Tool[] = [
  { label: 'Add row', symbol: '+ Row', command: (chain) => chain.addRowAfter() },
  { label: 'Delete row', symbol: '− Row', command: (chain) => chain.deleteRow() },
  { label: 'Add column', symbol: '+ Column', command: (chain) => chain.addColumnAfter() },
  { label: 'Delete column', symbol: '− Column', command: (chain) => chain.deleteColumn() },
  { label: 'Delete table', symbol: '− Table', command: (chain) => chain.deleteTable() },
]

export function Toolbar({ editor }: { editor: Editor }) {
  const isInTable = useEditorState({ editor, selector: () => editor.isActive('table') })
  const buttons = (tools: Tool[]) =>
    tools.map((tool) => <Button key={tool.label} editor={editor} {...tool} />)

  // The table's buttons replace others, because an extra line would shift the text under the pointer.
  return (
    <div className="toolbar" role="group" aria-label="Editing">
      <div>{buttons(TOOLS)}</div>
      <div>{buttons(isInTable ? TABLE_TOOLS : BLOCK_TOOLS)}</div>
    </div>
  )
}

function Button({ editor, label, symbol, type, command }: Tool & { editor: Editor }) {
  const { isPressed, canRun } = useEditorState({
    editor,
    selector: () =>
      type
        ? { isPressed: editor.isActive(type), canRun: true }
        : { canRun: command(editor.can().chain()).run() },
  })
  return (
    <button
      aria-label={label}
      title={label}
      aria-pressed={isPressed}
      disabled={!canRun}
      onClick={() => command(editor.chain().focus()).run()}
    >
      {symbol ?? label}
    </button>
  )
}
