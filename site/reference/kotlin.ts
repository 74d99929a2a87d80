// The page of the Kotlin API, from the public declarations and their KDoc.

import { blocks, code } from '../markdown.ts'
import { sections, type Declaration } from './declarations.ts'
import { readFolder, statements, type Grammar, type Statement } from './statements.ts'
import { before, oneLine, tokenize, type Token } from './tokens.ts'

const HIDING = ['private', 'internal', 'protected']
const TYPES = ['class', 'interface', 'object']
const GRAMMAR: Grammar = {
  keywords: [...TYPES, 'fun', 'val', 'var', 'constructor', 'typealias', 'init'],
  modifiers: [
    ...HIDING,
    ...'public abstract annotation companion const data enum external final infix inline inner'.split(' '),
    ...'lateinit open operator override sealed suspend tailrec value vararg'.split(' '),
  ],
}

/** These say nothing to a caller. */
const isNoise = (modifier: string) => /^(?:public|@(?!Serializable|Deprecated).*)$/.test(modifier)

function isListed({ doc, modifiers, keyword }: Statement): boolean {
  if (keyword === 'init' || modifiers.some((modifier) => HIDING.includes(modifier))) return false
  // An override inherits its documentation.
  return doc !== '' || !modifiers.includes('override')
}

/** Turns KDoc's links, such as `[Client.start]`, into code. */
const markdown = (doc: string) =>
  doc.replace(/`[^`]*`|\[([\w.]+)\](?!\()/g, (found, name?: string) => (name ? code(name) : found))

/** The tokens outside angle brackets, which leaves out type parameters and their bounds. */
function outsideAngles(tokens: Token[]): Token[] {
  let depth = 0
  return tokens.filter(({ text }) => {
    if (text === '<') depth += 1
    const isOutside = depth === 0
    if (text === '>') depth -= 1
    return isOutside
  })
}

/** The head of a type without what only the layer can call, and the properties of its primary constructor. */
function typeHead(head: Token[]): [Token[], Declaration[]] {
  const outside = outsideAngles(head)
  const own = before(outside, ({ text }) => text === ':')
  const parameters = own.findLast(({ text }) => text === '(')
  const hiding = own.findIndex(({ text }) => HIDING.includes(text))
  const hiddenConstructor = hiding < 0 ? [] : own.slice(hiding)
  const superArguments = outside.slice(own.length).filter(({ text }) => text === '(')
  const shown = head.filter((token) => !hiddenConstructor.includes(token) && !superArguments.includes(token))
  return [shown, declarations(parameters?.inner ?? [])]
}

/** The head of a function or a property, without its body, value or accessors. */
function memberHead({ keyword, rest }: Statement): Token[] {
  const head = before(rest, ({ text }) => text === '=' || text === '{')
  if (keyword === 'constructor') return head.slice(0, 1)
  if (keyword === 'typealias') return rest
  if (keyword === 'fun') return head
  const outside = outsideAngles(head)
  const afterName = outside.slice(outside.findIndex(({ text }) => text === ':'))
  const end = afterName.find(({ text, space }) => ['get', 'by', ','].includes(text) || space.includes('\n'))
  return before(head, (token) => token === end)
}

function declaration(statement: Statement): Declaration {
  const { doc, modifiers, keyword, rest } = statement
  if (modifiers.includes('enum')) throw new Error('the reference cannot list the entries of an enum class')
  const isType = TYPES.includes(keyword)
  const [head, properties] = isType
    ? typeHead(before(rest, ({ text }) => text === '{'))
    : [memberHead(statement), []]
  const body = isType ? rest.find(({ text }) => text === '{')?.inner : undefined

  // The name of an extension comes after its receiver.
  const name = before(outsideAngles(head), ({ text }) => ['(', ':', '=', 'constructor'].includes(text)).at(-1)
  const words = [...modifiers.filter((modifier) => !isNoise(modifier)), keyword]
  return {
    name: name?.text ?? keyword,
    signature: words.join(' ') + (head[0]?.space ? ' ' : '') + oneLine(head),
    doc: markdown(doc),
    members: [...properties, ...declarations(body ?? [])],
  }
}

function declarations(tokens: Token[]): Declaration[] {
  return statements(tokens, GRAMMAR).filter(isListed).map(declaration)
}

export const readKotlin = (source: string): Declaration[] => declarations(tokenize(source, '${'))

export function kotlinPage(): string {
  return blocks(
    '# Kotlin API',
    'These are the declarations of the package `syncdaemon`. [Kotlin](../apps/native/kotlin.md) shows how an app uses them.',
    sections('kotlin', readFolder('../native/kotlin/src', '.kt', readKotlin)),
  )
}
