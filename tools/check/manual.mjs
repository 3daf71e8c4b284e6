// The documents as a manual: short enough to be read, with tables that fit a screen, and links that lead somewhere.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const README_LINES = 180
/** As `wc -w docs/*.md` counts them. Code and what a tool has written count, too, since a reader scrolls past them. */
const WORDS = 35_000
const CELL_CHARACTERS = 150
/** What is no page of ours. */
const LEFT_OUT = /^(\..*|node_modules|dist|coverage)$/

const root = fileURLToPath(new URL('../..', import.meta.url))
const read = (page) => readFileSync(join(root, page), 'utf8')

function pagesUnder(folder) {
  const entries = readdirSync(join(root, folder), { withFileTypes: true })
  return entries.flatMap((entry) => {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) return LEFT_OUT.test(entry.name) ? [] : pagesUnder(path)
    return entry.name.endsWith('.md') ? [path] : []
  })
}

function tooLong(docs) {
  const lines = read('README.md').trimEnd().split('\n').length
  const words = docs.reduce((sum, page) => sum + read(page).split(/\s+/).filter(Boolean).length, 0)
  return [
    ...(lines > README_LINES ? [`README.md has ${lines} lines, and may have ${README_LINES}`] : []),
    ...(words > WORDS ? [`docs/ has ${words} words, and may have ${WORDS}`] : []),
  ]
}

/** Cells of tables that are too long to be read there: a list has room for them. */
function wideCells(page) {
  return read(page)
    .split('\n')
    .flatMap((line, i) => {
      const cells = line.startsWith('|') ? line.split(/(?<!\\)\|/) : []
      // Where a link leads is not seen.
      const texts = cells.map((cell) => cell.trim().replace(/\]\([^)]*\)/g, ']'))
      const wide = texts.filter((text) => text.length > CELL_CHARACTERS && !/^:?-+:?$/.test(text))
      return wide.map(
        (text) => `${page}:${i + 1}: a cell of ${text.length} characters, “${text.slice(0, 40)}…”`,
      )
    })
}

/** Without blocks of code, in which nothing is a link or a heading. */
const proseOf = (page) => read(page).replace(/^( *)```.*?^\1```$/gms, '')

/** The anchors of a page, made of its headings as GitHub does. */
function anchorsOf(page) {
  const headings = [...proseOf(page).matchAll(/^#+ (.*)$/gm)].map(([, heading]) =>
    heading
      .replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-'),
  )
  return headings.map((heading, i) => {
    const before = headings.slice(0, i).filter((other) => other === heading).length
    return before === 0 ? heading : `${heading}-${before}`
  })
}

function deadLinks(page) {
  const text = proseOf(page).replace(/`[^`]*`/g, '')
  return [...text.matchAll(/\]\((?!https?:|mailto:)([^)#\s]*)#?([^)\s]*)\)/g)].flatMap(([, path, anchor]) => {
    const target = path === '' ? page : join(dirname(page), path)
    if (!existsSync(join(root, target))) return [`${page}: there is no ${target}`]
    if (anchor === '' || !target.endsWith('.md') || anchorsOf(target).includes(anchor)) return []
    return [`${page}: ${target} has no section #${anchor}`]
  })
}

const pages = pagesUnder('.')
const docs = pages.filter((page) => dirname(page) === 'docs')
const complaints = [
  ...tooLong(docs),
  ...['README.md', ...docs].flatMap(wideCells),
  ...pages.flatMap(deadLinks),
]
for (const complaint of complaints) console.log(complaint)
process.exitCode = complaints.length === 0 ? 0 : 1
