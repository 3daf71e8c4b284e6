/** Reads the manual for the tests that run or check it. A search that finds nothing throws, and says what is missing where. */
import { readdirSync, readFileSync } from 'node:fs'

const ROOT = new URL('../../', import.meta.url)
const CODE_BLOCK = /^( *)```(\w*)\n(.*?)^\1```$/gms
const TABLE_BODY = /(?<=^\|[-:| ]+\n)(?:\|.*\n)+/gm

export interface CodeBlock {
  readonly page: string
  readonly line: number
  readonly language: string
  readonly code: string
}

/** A page, or one of its sections. */
export interface Passage {
  readonly text: string
  /** The text under a heading of any level, with its subsections. */
  section(heading: string): Passage
  /** The code of the first block that contains the text. */
  block(containing: string): string
  /** The code of every block in a language, which is `''` for a plain block. */
  blocks(language: string): readonly [string, ...string[]]
  /** The cells of the rows of every table, without the headers. */
  rows(): readonly (readonly string[])[]
  /** The cells of the first table row whose first cell contains the text. */
  row(containing: string): readonly string[]
  /** The first match of a pattern, or its first group. Use it for a command or a name, never for prose. */
  find(pattern: RegExp): string
}

/** Returns the paths of the README and of every page under `docs/`. */
export function listPages(root = ROOT): readonly string[] {
  const files = readdirSync(new URL('docs', root), { recursive: true, encoding: 'utf8' })
  const pages = files.filter((file) => file.endsWith('.md'))
  return ['README.md', ...pages.map((file) => `docs/${file.replaceAll('\\', '/')}`).sort()]
}

/** Returns the code blocks of all pages in these languages. */
export function listBlocks(...languages: readonly string[]): readonly CodeBlock[] {
  return listBlocksUnder(ROOT, languages)
}

/** The same for the manual in another folder, such as a release's. */
export function listBlocksUnder(root: URL, languages: readonly string[]): readonly CodeBlock[] {
  const blocks = listPages(root)
    .flatMap((page) =>
      blocksIn(readFileSync(new URL(page, root), 'utf8')).map((block) => ({ page, ...block })),
    )
    .filter(({ language }) => languages.includes(language))
  if (blocks.length === 0) throw new Error(`The manual has no code block in ${languages.join(' or ')}`)
  return blocks
}

/** Reads a page by its path in the repository, such as `docs/jobs.md`. */
export function readPage(path: string): Passage {
  return passage(path, readFileSync(new URL(path, ROOT), 'utf8'))
}

function passage(place: string, text: string): Passage {
  function required<T>(found: T | undefined, what: string): T {
    if (found === undefined) throw new Error(`${place} has no ${what}`)
    return found
  }
  const rows = () => required(text.match(TABLE_BODY)?.join(''), 'table').trimEnd().split('\n').map(cellsOf)
  return {
    text,
    section: (heading) =>
      passage(`"${heading}" in ${place}`, required(sectionOf(text, heading), `section "${heading}"`)),
    block(containing) {
      const block = blocksIn(text).find(({ code }) => code.includes(containing))
      return required(block, `code block that contains "${containing}"`).code
    },
    blocks(language) {
      const [first, ...rest] = blocksIn(text).flatMap((block) =>
        block.language === language ? block.code : [],
      )
      return [required(first, `${language || 'plain'} code block`), ...rest]
    },
    rows,
    row(containing) {
      const row = rows().find(([first]) => first?.includes(containing))
      return required(row, `table row for "${containing}"`)
    },
    find(pattern) {
      const match = pattern.exec(text)
      return required(match?.[1] ?? match?.[0], `match for ${String(pattern)}`)
    },
  }
}

function blocksIn(text: string): readonly Omit<CodeBlock, 'page'>[] {
  return [...text.matchAll(CODE_BLOCK)].map((match) => {
    const [, indent = '', language = '', code = ''] = match
    const line = text.slice(0, match.index).split('\n').length
    return { line, language, code: code.replaceAll(new RegExp(`^${indent}`, 'gm'), '') }
  })
}

function sectionOf(text: string, heading: string): string | undefined {
  // A comment in a shell block looks like a heading.
  const prose = text.replaceAll(CODE_BLOCK, (block) => ' '.repeat(block.length))
  const headings = [...prose.matchAll(/^#+ (.*)/gm)].map((match) => ({
    title: match[1],
    level: match[0].indexOf(' '),
    index: match.index,
  }))
  const start = headings.find(({ title }) => title === heading)
  if (start === undefined) return undefined
  const next = headings.find(({ index, level }) => index > start.index && level <= start.level)
  return text.slice(start.index, next?.index)
}

function cellsOf(row: string): readonly string[] {
  const cells = row.split(/(?<!\\)\|/).slice(1, -1)
  return cells.map((cell) => cell.trim())
}
