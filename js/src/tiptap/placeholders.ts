// The placeholders for unknown content, as Tiptap extensions.

import { callOrReturn, Extension, getExtensionField, Mark, Node, type AnyExtension } from '@tiptap/core'

import {
  BEHAVIOUR,
  contentOf,
  drawPlaceholder,
  MARK_BEHAVIOUR,
  parseRules,
  UNKNOWN,
  UNKNOWN_MARK,
  type PlaceholderKind,
} from '../prosemirror/placeholders.js'

/** The placeholders come last in the schema, after all types that they can hold. */
const LAST = Number.MIN_SAFE_INTEGER

function configOf(kind: PlaceholderKind | 'mark') {
  return {
    priority: LAST,
    // The attribute has no default, so that no command creates a placeholder. The parse rule reads it.
    addAttributes: () => ({ stored: { isRequired: true, rendered: false, parseHTML: () => null } }),
    parseHTML: () => parseRules(kind),
  }
}

function placeholders(): AnyExtension[] {
  const types = new Map<string, boolean>()
  const survey = Extension.create({
    name: 'crdtSchemaSurvey',
    // Tiptap calls this for each node as it builds the schema, which is the only way to learn of the others by then.
    extendNodeSchema(node) {
      const isSet = (field: 'inline' | 'topNode') =>
        callOrReturn(getExtensionField<unknown>(node, field, this)) === true
      if (!isSet('topNode') && node.name !== 'doc')
        types.set(node.name, node.name === 'text' || isSet('inline'))
      return {}
    },
  })
  const nodes = (Object.keys(UNKNOWN) as PlaceholderKind[]).map((kind) =>
    Node.create({
      name: UNKNOWN[kind],
      ...BEHAVIOUR[kind],
      ...configOf(kind),
      content: () => contentOf(kind, types),
      renderHTML: ({ node }) => drawPlaceholder(kind, node.attrs),
    }),
  )
  const mark = Mark.create({
    name: UNKNOWN_MARK,
    ...MARK_BEHAVIOUR,
    ...configOf('mark'),
    keepOnSplit: false,
    renderHTML: ({ mark: { attrs } }) => drawPlaceholder('mark', attrs),
  })
  return [survey, ...nodes, mark]
}

/**
 * The nodes and the mark that show what a newer app has stored. `Collaboration` includes them. Add this to the other extensions where
 * an editor's JSON is used without it, as in `generateHTML`.
 */
export const UnknownContent = Extension.create({ name: 'unknownContent', addExtensions: placeholders })
