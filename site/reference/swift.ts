// The page of the Swift API, from the public declarations and their doc comments.

import { blocks } from '../markdown.ts'
import { sections, type Declaration } from './declarations.ts'
import { readFolder, statements, type Grammar, type Statement } from './statements.ts'
import { before, oneLine, tokenize, type Token } from './tokens.ts'

const SHOWING = ['public', 'open']
const HIDING = ['private', 'fileprivate', 'internal', 'package']
const TYPES = ['actor', 'class', 'enum', 'extension', 'protocol', 'struct']
const GRAMMAR: Grammar = {
  keywords: [
    ...TYPES,
    ...'associatedtype case deinit func import init let subscript typealias var'.split(' '),
  ],
  modifiers: [
    ...SHOWING,
    ...HIDING,
    ...'convenience final indirect lazy mutating nonisolated override required static unowned weak'.split(
      ' ',
    ),
  ],
}

/** These say nothing to a caller. */
const isNoise = (modifier: string) => ['public', '@discardableResult', '@inlinable'].includes(modifier)

/** The head of a declaration, without its body or value. */
function headOf({ keyword, rest }: Statement): Token[] {
  const isValue = keyword === 'let' || keyword === 'var'
  return before(
    rest,
    ({ text }) => text === '{' || /^#(?:if|else|elseif|endif)$/.test(text) || (isValue && text === '='),
  )
}

/** The accessors of a property or subscript that an app cannot set, in the form of a protocol. */
function accessors({ keyword, modifiers, rest }: Statement): string {
  if (keyword !== 'var' && keyword !== 'subscript') return ''
  if (modifiers.some((modifier) => modifier.endsWith('(set)'))) return ' { get }'
  const body = before(rest, ({ text }) => text === '=').find(({ text }) => text === '{')?.inner
  if (body === undefined || body.some(({ text }) => ['set', 'willSet', 'didSet'].includes(text))) return ''
  return body[0]?.text === 'get' ? ` { ${oneLine(before(body, ({ text }) => text === '{'))} }` : ' { get }'
}

function declaration(statement: Statement): Declaration {
  const { doc, modifiers, keyword, rest } = statement
  const head = headOf(statement)
  const body = TYPES.includes(keyword) ? rest.find(({ text }) => text === '{')?.inner : undefined
  const areMembersPublic = keyword === 'protocol' || (keyword === 'extension' && modifiers.includes('public'))
  const words = [
    ...modifiers.filter((modifier) => !isNoise(modifier) && !modifier.endsWith('(set)')),
    keyword,
  ]
  return {
    name: keyword === 'init' || keyword === 'subscript' ? keyword : (head[0]?.text ?? keyword),
    signature: words.join(' ') + (head[0]?.space ? ' ' : '') + oneLine(head) + accessors(statement),
    // DocC links to a symbol with two backticks.
    doc: doc.replace(/(?<!`)``([^`]+)``/g, '`$1`'),
    members: declarations(body ?? [], areMembersPublic),
  }
}

function declarations(tokens: Token[], isPublicByDefault: boolean): Declaration[] {
  return statements(tokens, GRAMMAR).flatMap((statement) => {
    const { modifiers, keyword } = statement
    if (keyword === 'import' || modifiers.some((modifier) => HIDING.includes(modifier))) return []
    if (keyword === 'extension') {
      // An extension has no access level of its own, and needs no comment.
      const extension = declaration(statement)
      const doc = extension.doc || 'This extension adds the following members.'
      return extension.members.length > 0 ? [{ ...extension, doc }] : []
    }
    const isPublic =
      isPublicByDefault || keyword === 'case' || modifiers.some((modifier) => SHOWING.includes(modifier))
    return isPublic ? [declaration(statement)] : []
  })
}

export const readSwift = (source: string): Declaration[] => declarations(tokenize(source, '\\('), false)

export function swiftPage(): string {
  return blocks(
    '# Swift API',
    'These are the declarations of the module `SyncDaemon`. [Swift](../apps/native/swift.md) shows how an app uses them.',
    sections('swift', readFolder('../native/swift/Sources/SyncDaemon', '.swift', readSwift)),
  )
}
