// The front page's demo: two editors, each on its own replica, and a switch for the link between them.

import { standardKeymap } from '@codemirror/commands'
import { EditorView, keymap } from '@codemirror/view'
import { Doc, init } from '@sync-daemon/crdt'
import { collaboration } from '@sync-daemon/crdt/codemirror'

import { Link } from './link.ts'

const TEXT = 'Picnic on Saturday\n\n- bread\n- cheese\n- apples'

function element<Tag extends keyof HTMLElementTagNameMap>(tag: Tag, ...children: (Node | string)[]) {
  const created = document.createElement(tag)
  created.append(...children)
  return created
}

function editor(name: string, doc: Doc): HTMLElement {
  const text = doc.text('note')
  const view = new EditorView({
    doc: text.toString(),
    extensions: [
      collaboration(text),
      keymap.of(standardKeymap),
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ 'aria-label': name }),
    ],
  })
  return element('section', element('header', name), view.dom)
}

function controls(link: Link): HTMLElement {
  const toggle = Object.assign(element('input'), { type: 'checkbox', role: 'switch', checked: true })
  const status = element('output')
  const show = () => {
    const isSame = link.left.text('note').toString() === link.right.text('note').toString()
    status.value = `${toggle.checked ? 'Connected' : 'Cut'}: the texts ${isSame ? 'are the same' : 'differ'}.`
  }
  toggle.onchange = () => {
    link.setUp(toggle.checked)
    show()
  }
  link.left.onChange(show)
  link.right.onChange(show)
  show()
  return element('footer', element('label', toggle, 'Link'), status)
}

async function start(demo: HTMLElement): Promise<void> {
  await init()
  const alice = new Doc()
  alice.text('note').insert(0, TEXT)
  const bob = alice.fork()
  demo.replaceChildren(editor('Alice', alice), editor('Bob', bob), controls(new Link(alice, bob)))
  // mdBook would take arrows and some letters for its own shortcuts, also after a click beside an editor.
  demo.tabIndex = -1
  demo.onkeydown = (event) => {
    event.stopPropagation()
  }
}

const demo = document.getElementById('demo')
if (demo !== null) {
  start(demo).catch((error: unknown) => {
    demo.textContent = `The editors could not start: ${String(error)}`
  })
}
