// The page of commands and flags, from the output of --help.

import { blocks, code, fenced, prose, table } from '../markdown.ts'
import { run } from './daemon.ts'

/** The lines of a list in the help, each as its term and its description. */
function entries(body: string): [string, string][] {
  // If a command explains the values of a flag, its help lists them below the flag, and has blank lines between all entries.
  const withValues = body.replace(/\n\s+Possible values:/g, '').replace(/\n {8,}- ([\w-]+): +/g, '. `$1`: ')
  const joined = withValues.replace(/\n+ {8,}/g, '  ')
  return joined.split(/\n+/).map((line) => {
    const [term = '', ...description] = line.trim().split(/ {2,}/)
    return [term, description.join(' ')]
  })
}

function flagRow([term, description]: [string, string]): string[] {
  const notes = new Map<string, string>()
  const meaning = description.replace(
    / \[(env|default|possible values): (.*?)=?\](?= \[|\. `|$)/g,
    (_, key: string, value: string) => {
      notes.set(key, value)
      return ''
    },
  )
  const [values, fallback, variable] = ['possible values', 'default', 'env'].map((key) => notes.get(key))
  const sentences = [meaning, values && `One of: ${values}`, fallback && `Default: ${fallback}`].filter(
    Boolean,
  )
  const names = term.split(', ').map(code).join(', ')
  return [variable ? `${names}<br>${code(variable)}` : names, prose(`${sentences.join('. ')}.`)]
}

const linkTo = (words: string[]) => `[${code(words.join(' '))}](#${words.join('-')})`

/** The section of a command, and those of its subcommands. `seen` has the first command with each group of flags. */
function command(words: string[], seen: Map<string, string[]>): string {
  const [about = '', ...sections] = run(...words, '--help')
    .trimEnd()
    .split(/\n\n(?=\S)/)
  const subcommands: string[][] = []
  const parts = sections.map((section) => {
    if (section.startsWith('Usage: ')) return fenced('text', section.replace(/^.{7}/gm, ''))
    const [, title, body = ''] = /^(.*):\n( [^]*)/.exec(section) ?? []
    if (title === undefined) return /\n {2}/.test(section) ? fenced('text', section) : prose(section)
    if (title.startsWith('Commands')) {
      const listed = entries(body).filter(([name]) => name !== 'help')
      subcommands.push(...listed.map(([name]) => [...words, name]))
      return table(
        [title === 'Commands' ? 'command' : title.toLowerCase(), 'purpose'],
        listed.map(([name, purpose]) => [linkTo([...words, name]), prose(purpose)]),
      )
    }
    if (!/^ +(?:--?\w|[<[])/.test(body))
      return blocks(prose(`${title}:`), fenced('text', body.replace(/^ {2}/gm, '')))
    const rows = entries(body)
      .filter(([term]) => term !== '-h, --help')
      .map(flagRow)
    if (title === 'Arguments') return table(['argument', 'meaning'], rows)
    const flags = table(['flag', 'meaning'], rows)
    if (title === 'Options') return flags
    const first = seen.get(flags)
    if (first) return `The ${title.toLowerCase()} flags are those of ${linkTo(first)}.`
    seen.set(flags, words)
    return blocks(`### ${title}`, flags)
  })
  const heading = words.length > 0 ? blocks(`## ${code(words.join(' '))}`, `${prose(about)}.`) : ''
  return blocks(heading, ...parts, ...subcommands.map((subcommand) => command(subcommand, seen)))
}

export function flagsPage(): string {
  return blocks(
    '# Commands and flags',
    'This is what `sync-daemon --help` prints for each command. The name below a flag is its environment variable.\n' +
      '[Configuration](../daemons/configuration.md) explains the configuration file and reloading.',
    command([], new Map()),
  )
}
