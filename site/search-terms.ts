// Hidden words for mdBook's search, which splits text only at spaces and hyphens.

const hidden = (words: string[]) =>
  words.length === 0 ? '' : `\n\n<p hidden>${[...new Set(words)].join(' ')}</p>\n`

/** The methods that code calls. `doc.presence.update(` gives `update` and `presence.update`. */
function calls(code: string): string[] {
  return [...code.matchAll(/(\w*)(?:\.|::)(\w+)(?=\()/g)].flatMap(([call, owner, method = '']) =>
    owner ? [method, call] : [method],
  )
}

/** Adds the calls of each example behind it. */
export function withCalls(markdown: string): string {
  return markdown.replace(
    /^```(?:js|ts|jsx|tsx|rust|python)\b[^]*?^```$/gm,
    (example) => example + hidden(calls(example)),
  )
}

/** Adds the full names behind each table of the metrics reference, which leaves out their prefix. */
export function withMetricNames(markdown: string): string {
  return markdown.replace(/^\|.*(?:\n\|.*)*/gm, (table) => {
    const names = [...table.matchAll(/^\| `(\w+)`/gm)].map(([, name = '']) => `sync_daemon_${name}`)
    return table + hidden(names)
  })
}
