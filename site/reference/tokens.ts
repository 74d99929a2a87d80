// Splits Kotlin or Swift into tokens and nested brackets, which is enough to find its declarations.

export interface Token {
  /** A word, a string, a doc comment or a sign. For a pair of brackets, it is the opening one. */
  text: string
  /** The white space before it. An ordinary comment counts as a space. */
  space: string
  /** The tokens between a pair of brackets. */
  inner?: Token[]
}

/** What begins an expression inside a string. It ends with an opening bracket. */
export type Interpolation = '${' | '\\('

const CLOSING: Record<string, string> = { '(': ')', '[': ']', '{': '}' }
const SPACE = /(?:\s+|\/\/(?!\/).*)*/y
const QUOTE = /#*(?:"""|")/y
const SIMPLE = /\/\/\/.*(?:\n[ \t]*\/\/\/.*)*|'(?:\\.|[^'\\])+'|`[^`\n]+`|[@#]?[\p{L}\p{N}_]+|->|[=!]=+|[^]/uy

export const isDoc = ({ text }: Token): boolean => /^\/(?:\*\*|\/\/)/.test(text)

class Scanner {
  readonly source: string
  readonly interpolation: Interpolation
  #at = 0

  constructor(source: string, interpolation: Interpolation) {
    this.source = source
    this.interpolation = interpolation
  }

  /** Reads up to a closing bracket, or to the end of the source if there is none. */
  tokens(closing?: string): Token[] {
    const tokens: Token[] = []
    for (let space = this.#space(); this.#at < this.source.length; space = this.#space()) {
      const text = this.#token()
      if (text === closing) return tokens
      if (Object.values(CLOSING).includes(text)) throw new Error(`a ${text} closes nothing`)
      const isOpening = Object.hasOwn(CLOSING, text)
      tokens.push(isOpening ? { text, space, inner: this.tokens(CLOSING[text]) } : { text, space })
    }
    if (closing) throw new Error(`a ${closing} is missing`)
    return tokens
  }

  #match(pattern: RegExp): string {
    pattern.lastIndex = this.#at
    const text = pattern.exec(this.source)?.[0] ?? ''
    this.#at += text.length
    return text
  }

  #sees(text: string): boolean {
    return this.source.startsWith(text, this.#at)
  }

  #skip(text: string): boolean {
    const isThere = this.#sees(text)
    if (isThere) this.#at += text.length
    return isThere
  }

  #skipCharacter(inside: string): void {
    if (this.#at >= this.source.length) throw new Error(`${inside} does not end`)
    this.#at += 1
  }

  #space(): string {
    const space = this.#match(SPACE)
    if (!this.#sees('/*') || this.#sees('/**')) return space
    this.#skipComment()
    return `${space} ${this.#space()}`
  }

  #token(): string {
    const start = this.#at
    const quote = this.#match(QUOTE)
    if (quote) this.#skipString(quote)
    else if (this.#sees('/**')) this.#skipComment()
    else this.#match(SIMPLE)
    return this.source.slice(start, this.#at)
  }

  /** Comments nest in both languages. */
  #skipComment(): void {
    this.#skip('/*')
    while (!this.#skip('*/')) {
      if (this.#sees('/*')) this.#skipComment()
      else this.#skipCharacter('a comment')
    }
  }

  #skipString(quote: string): void {
    const closing = quote.replace(/(#*)("+)/, '$2$1')
    // A backslash is an ordinary character in Swift's #"…"#, and in Kotlin's """…""".
    const isSwiftRaw = quote.startsWith('#')
    const hasEscapes = !isSwiftRaw && !(quote === '"""' && this.interpolation === '${')
    while (!this.#skip(closing)) {
      if (!isSwiftRaw && this.#skip(this.interpolation)) {
        this.tokens(CLOSING[this.interpolation.slice(-1)])
        continue
      }
      if (hasEscapes) this.#skip('\\')
      this.#skipCharacter('a string')
    }
  }
}

export const tokenize = (source: string, interpolation: Interpolation): Token[] =>
  new Scanner(source, interpolation).tokens()

/** The tokens on one line, without doc comments and trailing commas. */
export function oneLine(tokens: Token[]): string {
  const words = tokens.filter((token) => !isDoc(token))
  if (words.at(-1)?.text === ',') words.pop()
  const spell = ({ text, inner }: Token) => (inner ? `${text}${oneLine(inner)}${CLOSING[text] ?? ''}` : text)
  return words.map((token, index) => (index > 0 && token.space ? ' ' : '') + spell(token)).join('')
}

/** The tokens before the first one for which `isEnd` is true. */
export function before(tokens: Token[], isEnd: (token: Token) => boolean): Token[] {
  const end = tokens.findIndex(isEnd)
  return end < 0 ? tokens : tokens.slice(0, end)
}
