// Helpers for writing Markdown.

/** Joins the blocks that are not empty. */
export const blocks = (...parts: (string | undefined)[]): string => parts.filter(Boolean).join('\n\n')

export const code = (text: string): string => `\`${text}\``

export function fenced(language: string, text: string): string {
  let fence = '```'
  while (text.includes(fence)) fence += '`'
  return `${fence}${language}\n${text.trimEnd()}\n${fence}`
}

/** Marks flags as code, and escapes what Markdown would take for HTML or emphasis. Code spans stay as they are. */
export function prose(text: string): string {
  return text.replace(/`[^`]*`|--[a-z][a-z-]*|[*<]/g, (found) => {
    if (found.startsWith('`')) return found
    return found.startsWith('--') ? code(found) : `\\${found}`
  })
}

/** A table without its empty columns, or nothing if there are no rows. */
export function table(header: string[], rows: string[][]): string {
  if (rows.length === 0) return ''
  const used = (cells: string[]) => cells.filter((_, column) => rows.some((row) => row[column]))
  const line = (cells: string[]) =>
    `| ${used(cells)
      .map((cell) => cell.replaceAll('|', '\\|').replace(/\s+/g, ' '))
      .join(' | ')} |`
  return [line(header), `|${'---|'.repeat(used(header).length)}`, ...rows.map(line)].join('\n')
}
