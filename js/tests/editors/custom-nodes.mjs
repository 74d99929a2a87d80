// Nodes and marks such as apps add to Tiptap's own.
import { Mark, Node } from '@tiptap/core'

const attributes = names => () => Object.fromEntries(names.map(name => [name, { default: null }]))

export function customNode(name, tag, spec, attrs = []) {
  const hole = spec.content === undefined ? [] : [0]
  return Node.create({ name, addAttributes: attributes(attrs), parseHTML: () => [{ tag }], renderHTML: ({ HTMLAttributes }) => [tag, HTMLAttributes, ...hole], ...spec })
}

export function customMark(name, tag, spec, attrs) {
  return Mark.create({ name, addAttributes: attributes(attrs), parseHTML: () => [{ tag }], renderHTML: ({ HTMLAttributes }) => [tag, HTMLAttributes, 0], ...spec })
}

export const Callout = customNode('callout', 'aside', { group: 'block', content: 'block+', defining: true }, ['cover', 'tone'])
export const Video = customNode('video', 'video', { group: 'block', atom: true }, ['url'])
export const Footnote = customNode('footnote', 'cite', { group: 'inline', inline: true, content: 'inline*' }, ['label'])
export const Sticker = customNode('sticker', 'kbd', { group: 'inline', inline: true, atom: true }, ['data', 'size', 'title'])
export const Columns = [
  customNode('columns', 'section', { group: 'block', content: 'column{2,}', isolating: true }),
  customNode('column', 'article', { content: 'block+', isolating: true }),
]

export const columns = (...contents) => `<section>${contents.map(content => `<article>${content}</article>`).join('')}</section>`
