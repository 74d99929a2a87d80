// An mdBook preprocessor. It adds a page for each file or folder outside docs/ that a page links to, and points the links there.
// It also adds the search terms of each page.

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { posix as path } from 'node:path'
import { json } from 'node:stream/consumers'

import { marked } from 'marked'

import { blocks, code, fenced } from './markdown.ts'
import { withCalls, withMetricNames } from './search-terms.ts'

interface Item {
  Chapter?: { name: string; content: string; path: string; sub_items: Item[] }
}

// mdBook first asks whether a renderer is supported.
if (process.argv[2] === 'supports') process.exit(0)

const tracked = execFileSync('git', ['ls-files', '-z'], { cwd: '..', encoding: 'utf8' }).split('\0')
const read = (file: string) => readFileSync(`../${file}`, 'utf8')
const filesIn = (folder: string) => tracked.filter((file) => file.startsWith(`${folder}/`))
const linked = new Set<string>()

/** Where a path of the repository is on the site. An unknown path stays, and the link checker reports it. */
function place(file: string): string {
  if (file === 'docs/SUMMARY.md') return 'index.md' // the sidebar
  const inside = /^(?:docs|target\/site)\/(.*)/.exec(file)?.[1]
  if (inside !== undefined) return inside
  if (!tracked.includes(file) && filesIn(file).length === 0) return file
  linked.add(file)
  // Web servers often hide names that start with a dot.
  return `repository/${file.replace(/\.md$/, '')}.md`.replaceAll('/.', '/dot-')
}

/** Adapts the relative links of a page that is written for `folder` of the repository, and is at `page` on the site. */
function relink(content: string, folder: string, page: string): string {
  const links = new Set<string>()
  void marked.walkTokens(marked.lexer(content), (token) => {
    if (token.type === 'link' || token.type === 'image') links.add(token.href as string)
  })
  return content.replace(/(?<=\]\(|\]: )([^\s()#:]+)(#[^\s()]*)?/g, (link, file: string, anchor?: string) => {
    if (!links.has(link)) return link
    return (
      path.relative(path.dirname(page), place(path.join(folder, file).replace(/\/$/, ''))) + (anchor ?? '')
    )
  })
}

/** A folder shows its README, and lists its files. Only those of examples get pages, or the site would have the whole repository. */
function folderPage(folder: string): string {
  const files = filesIn(folder).map((file) => path.relative(folder, file))
  const entries = new Set(files.map((file) => file.replace(/\/.*/, '/')))
  const isShown = (name: string) => folder.startsWith('examples') && !/^\.|-lock\.json$|\.png$/.test(name)
  const list = [...entries]
    .map((name) => `- ${isShown(name) ? `[${code(name)}](${name})` : code(name)}`)
    .join('\n')
  return blocks(
    entries.has('README.md') ? `${read(`${folder}/README.md`)}\n## Files` : `# ${code(`${folder}/`)}`,
    list,
  )
}

function pageOf(file: string): string {
  if (!tracked.includes(file)) return relink(folderPage(file), file, place(file))
  if (file.endsWith('.md')) return relink(read(file), path.dirname(file), place(file))
  const extension = path.extname(file).slice(1)
  return blocks(`# ${code(file)}`, fenced({ rs: 'rust', mjs: 'js' }[extension] ?? extension, read(file)))
}

/** The number is not shown, but its length is the depth in the sidebar. */
function chapter(number: number[], name: string, page: string, content: string, children: Item[] = []): Item {
  const fields = {
    name,
    content,
    path: page,
    source_path: page,
    number,
    sub_items: children,
    parent_names: [],
  }
  return { Chapter: fields }
}

function adaptAll(items: Item[]): void {
  for (const { Chapter: page } of items) {
    if (page === undefined) continue
    page.content = page.content.replaceAll(
      '<repository URL>',
      (unknown) => process.env.SITE_REPOSITORY ?? unknown,
    )
    page.content = relink(page.content, path.dirname(`docs/${page.path}`), page.path)
    page.content =
      page.path === 'reference/metrics.md' ? withMetricNames(page.content) : withCalls(page.content)
    adaptAll(page.sub_items)
  }
}

const [, book] = (await json(process.stdin)) as [unknown, { items: Item[] }]
adaptAll(book.items)

// The set grows during the loop, because these pages have links too.
const pages = new Map<string, string>()
for (const file of linked) pages.set(file, pageOf(file))

const sorted = [...pages].sort(([a], [b]) => (a < b ? -1 : 1))
const list = sorted.map(([file]) => `- [${code(file)}](../${place(file)})`).join('\n')
const index = blocks('# Files of the repository', 'The manual links to these files and folders.', list)
const children = sorted.map(([file, content]) => chapter([0, 0], file, place(file), content))
book.items.push(chapter([0], 'Files of the repository', 'repository/index.md', index, children))
process.stdout.write(JSON.stringify(book))
