// Creating and updating elements. Text only ever enters the page as text nodes, never as markup.

/**
 * The element with this id, which must be of this type.
 * @template {Element} T
 * @param {string} id
 * @param {new () => T} type
 * @returns {T}
 */
export function find(id, type) {
  const element = document.getElementById(id)
  if (!(element instanceof type)) throw new Error(`the page has no element #${id}`)
  return element
}

/** @param {string} id */
export const byId = id => find(id, HTMLElement)

/**
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {string} [className]
 * @param {(Node | string)[]} children
 */
export function html(tag, className, ...children) {
  const element = document.createElement(tag)
  if (className) element.className = className
  element.append(...children)
  return element
}

/**
 * @template {keyof SVGElementTagNameMap} K
 * @param {K} tag
 * @param {Record<string, string | number>} [attributes]
 * @param {Node[]} children
 */
export function svg(tag, attributes = {}, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag)
  setAttributes(element, attributes)
  element.append(...children)
  return element
}

/**
 * @param {Element} element
 * @param {Record<string, string | number | boolean>} attributes
 */
export function setAttributes(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value))
}

/** Control characters other than tabs and line feeds, and those that reorder the text around them. */
const INVISIBLE = /(?![\t\n])[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu

/**
 * Sets an element's text, with invisible characters escaped. Unchanged text stays selected.
 * @param {Element} element
 * @param {string} text
 */
export function setText(element, text) {
  const visible = text.replace(INVISIBLE, character => `\\u{${character.charCodeAt(0).toString(16)}}`)
  if (element.textContent !== visible) element.textContent = visible
}

/**
 * Shows an element with this text, or hides it if the text is empty.
 * @param {HTMLElement} element
 * @param {string} text
 */
export function showText(element, text) {
  setText(element, text)
  element.hidden = text === ''
}

/**
 * An element, and the function that makes it show an item.
 * @template T
 * @typedef {{ element: Element, update: (item: T) => void }} View
 */

/**
 * Returns a function that makes the children of `parent` show a list of items. An item keeps its element for as long as
 * its key is in the list, so that updates do not disturb the focus, the selection or a click.
 * @template T
 * @param {Element} parent
 * @param {(item: T) => string} keyOf
 * @param {() => View<T>} createView
 * @returns {(items: T[]) => void}
 */
export function keyedList(parent, keyOf, createView) {
  /** @type {Map<string, View<T>>} */
  const views = new Map()
  return items => {
    const wanted = new Map(items.map(item => [keyOf(item), item]))
    for (const [key, view] of views) {
      if (wanted.has(key)) continue
      view.element.remove()
      views.delete(key)
    }
    let next = parent.firstElementChild
    for (const [key, item] of wanted) {
      const view = views.get(key) ?? createView()
      views.set(key, view)
      view.update(item)
      if (view.element === next) next = next.nextElementSibling
      else parent.insertBefore(view.element, next)
    }
  }
}

/**
 * @template T
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: T) => string} text
 * @property {'number' | 'wide'} [layout]
 * @property {(row: T) => string} [style] The classes of the cell's content.
 * @property {(row: T) => void} [action] Turns the cell's content into a button.
 */

/**
 * Returns a function that fills a table with rows.
 * @template T
 * @param {HTMLElement} element
 * @param {(row: T) => string} keyOf
 * @param {Column<T>[]} columns
 * @returns {(rows: T[], whenEmpty?: string) => void}
 */
export function table(element, keyOf, columns) {
  const [caption, body] = [html('caption'), html('tbody')]
  const titles = columns.map(column => html('th', column.layout, column.title))
  element.append(caption, html('thead', '', html('tr', '', ...titles)), body)
  const showRows = keyedList(body, keyOf, () => {
    const cells = columns.map(cell)
    return {
      element: html('tr', '', ...cells.map(view => view.element)),
      update: row => cells.forEach(view => view.update(row)),
    }
  })
  return (rows, whenEmpty = '') => {
    setText(caption, rows.length === 0 ? whenEmpty : '')
    showRows(rows)
  }
}

/**
 * @template T
 * @param {Column<T>} column
 * @returns {View<T>}
 */
function cell({ title, text, layout, style, action }) {
  const [element, content] = [html('td', layout), action ? html('button', 'link') : html('span')]
  element.dataset.label = title
  return {
    element,
    update(row) {
      setText(content, text(row))
      if (style) content.className = style(row)
      if (action) content.onclick = () => action(row)
      if (!content.textContent) content.remove()
      else if (!content.parentNode) element.append(content)
    },
  }
}
