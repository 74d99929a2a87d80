// The layout that the references of Python, Kotlin and Swift share.

import { blocks, code, fenced } from '../markdown.ts'

/** A public declaration of one of the layers in native/. */
export interface Declaration {
  name: string
  /** The declaration without its body. */
  signature: string
  /** Its doc comment as Markdown, which is empty if it has none. */
  doc: string
  members: Declaration[]
}

/** The qualified names of the declarations that have no doc comment. */
function undocumented(declarations: Declaration[], prefix = ''): string[] {
  return declarations.flatMap(({ name, doc, members }) => [
    ...(doc ? [] : [prefix + name]),
    ...undocumented(members, `${prefix}${name}.`),
  ])
}

function listItem({ signature, doc, members }: Declaration): string {
  // A signature can have backticks itself, around a name that is a keyword.
  const title = signature.includes('`') ? `\`\` ${signature} \`\`` : code(signature)
  const item = blocks(title, doc, ...members.map(listItem))
  return `- ${item.replace(/\n(?=.)/g, '\n  ')}`
}

/** A list of the names, and a section for each. It throws if a declaration has no doc comment. */
export function sections(language: string, declarations: Declaration[]): string {
  if (declarations.length === 0) throw new Error(`the ${language} layer has no public declarations`)
  const missing = undocumented(declarations)
  if (missing.length > 0)
    throw new Error(`these ${language} declarations need a doc comment: ${missing.join(', ')}`)

  // Overloads share a section, because their headings would have the same anchor.
  const names = [...new Set(declarations.map(({ name }) => name))]
  const index = names.map((name) => `[${code(name)}](#${name.toLowerCase().replace(/[^\w]/g, '')})`)
  const describe = ({ signature, doc, members }: Declaration) =>
    blocks(fenced(language, signature), doc, ...members.map(listItem))
  const section = (name: string) =>
    blocks(`## ${code(name)}`, ...declarations.filter((other) => other.name === name).map(describe))
  return blocks(index.join(', '), ...names.map(section))
}
