// Finds the declarations among the tokens of Kotlin or Swift. The grammar of tree-sitter cannot parse the Kotlin layer, in
// which `open` is the name of a method.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

import type { Declaration } from './declarations.ts'
import { isDoc, oneLine, type Token } from './tokens.ts'

export interface Grammar {
  keywords: string[]
  modifiers: string[]
}

export interface Statement {
  doc: string
  /** The annotations and modifiers, each with its arguments, as in `private(set)`. */
  modifiers: string[]
  keyword: string
  /** The tokens after the keyword, up to the next declaration. */
  rest: Token[]
}

function docText({ text }: Token): string {
  if (text.startsWith('///')) return text.replace(/^[ \t]*\/\/\/ ?/gm, '').trim()
  const content = text.slice('/**'.length, -'*/'.length)
  return content.replace(/\n[ \t]*\* ?/g, '\n').trim()
}

/** The declaration that begins at an index, if one does, and the index after its keyword. */
function headAt(tokens: Token[], start: number, grammar: Grammar): [Statement, number] | undefined {
  let doc = ''
  const modifiers: string[] = []
  for (let index = start; index < tokens.length; index++) {
    const token = tokens[index]
    const next = tokens[index + 1]
    if (token === undefined) break
    // Some keywords are also modifiers, as in `fun interface` and `class func`.
    const isBeforeKeyword = grammar.keywords.includes(next?.text ?? '')
    if (grammar.keywords.includes(token.text) && !isBeforeKeyword) {
      return [{ doc, modifiers, keyword: token.text, rest: [] }, index + 1]
    }
    if (isDoc(token)) {
      doc = docText(token)
    } else if (
      token.text.startsWith('@') ||
      [...grammar.modifiers, ...grammar.keywords].includes(token.text)
    ) {
      // Other arguments would make this a call of a function that is named like a modifier.
      const mayHaveArguments =
        token.text.startsWith('@') || /^(?:set|unsafe)$/.test(oneLine(next?.inner ?? []))
      const hasArguments = mayHaveArguments && next?.text === '(' && next.space === ''
      modifiers.push(oneLine(hasArguments ? [token, next] : [token]))
      if (hasArguments) index += 1
    } else {
      break
    }
  }
  return undefined
}

/** Splits a file, a type's body or a list of parameters. It throws at a `public` that is part of no declaration's head. */
export function statements(tokens: Token[], grammar: Grammar): Statement[] {
  const found: Statement[] = []
  let headEnd = 0
  for (const [index, token] of tokens.entries()) {
    if (index < headEnd) continue
    const mayBegin = index === 0 || token.space.includes('\n') || /^[,;]$/.test(tokens[index - 1]?.text ?? '')
    const head = mayBegin ? headAt(tokens, index, grammar) : undefined
    if (head) {
      found.push(head[0])
      headEnd = head[1]
    } else if (token.text === 'public') {
      throw new Error(`cannot read the declaration \`${oneLine(tokens.slice(index, index + 4))}\``)
    } else {
      found.at(-1)?.rest.push(token)
    }
  }
  return found
}

/** Reads the sources in a folder, in the order of their names. An error names its file. */
export function readFolder(
  folder: string,
  extension: string,
  read: (source: string) => Declaration[],
): Declaration[] {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) =>
    file.endsWith(extension),
  )
  return files.sort().flatMap((file) => {
    try {
      return read(readFileSync(join(folder, file), 'utf8'))
    } catch (error) {
      throw new Error(`${join(folder, file)}: ${(error as Error).message}`, { cause: error })
    }
  })
}
