// Checks the documentation: its length, the width of table cells, and the links that lead to it from its own
// pages and from messages and comments in the source.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const MAX_README_LINES = 180
const MAX_CELL_CHARACTERS = 150
/** Folders whose files are not checked. */
const IGNORED_FOLDERS = /^(\..*|node_modules|dist|build|coverage)$/

const root = fileURLToPath(new URL('../..', import.meta.url))
const readPage = (page) => readFileSync(join(root, page), 'utf8')

function filesUnder(folder) {
  const entries = readdirSync(join(root, folder), { withFileTypes: true })
  return entries.flatMap((entry) => {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) return IGNORED_FOLDERS.test(entry.name) ? [] : filesUnder(path)
    return [path]
  })
}

function findLengthProblems() {
  const lineCount = readPage('README.md').trimEnd().split('\n').length
  return lineCount > MAX_README_LINES
    ? [`README.md has ${lineCount} lines; the limit is ${MAX_README_LINES}`]
    : []
}

/** Reports table cells that are too long to read. Such text belongs in a list. */
function findWideCells(page) {
  return readPage(page)
    .split('\n')
    .flatMap((line, i) => {
      const cells = line.startsWith('|') ? line.split(/(?<!\\)\|/) : []
      // Link targets are not displayed, so they do not count.
      const visibleCellTexts = cells.map((cell) => cell.trim().replace(/\]\([^)]*\)/g, ']'))
      const wideTexts = visibleCellTexts.filter(
        (text) => text.length > MAX_CELL_CHARACTERS && !/^:?-+:?$/.test(text),
      )
      return wideTexts.map(
        (text) =>
          `${page}:${i + 1}: a table cell has ${text.length} characters; the limit is ${MAX_CELL_CHARACTERS}: “${text.slice(0, 40)}…”`,
      )
    })
}

/** Returns Markdown without its code blocks, which contain no links or headings. */
const withoutCodeBlocks = (text) => text.replace(/^( *)```.*?^\1```$/gms, '')

/** Derives an anchor from a heading, as GitHub does. */
function toAnchor(heading) {
  return heading
    .replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')
    .toLowerCase()
    .replace(/[^\p{L}\p{N}_ -]/gu, '')
    .replaceAll(' ', '-')
}

function listAnchors(markdown) {
  const headings = [...withoutCodeBlocks(markdown).matchAll(/^#+ (.*)$/gm)].map(([, heading]) =>
    toAnchor(heading),
  )
  const explicitAnchors = [...markdown.matchAll(/<a id="([^"]+)">/g)].map(([, id]) => id)
  const headingAnchors = headings.map((heading, i) => {
    const duplicateCount = headings.slice(0, i).filter((earlierHeading) => earlierHeading === heading).length
    return duplicateCount === 0 ? heading : `${heading}-${duplicateCount}`
  })
  return [...headingAnchors, ...explicitAnchors]
}

function checkLink(source, target, anchor) {
  if (!existsSync(join(root, target))) return [`${source}: broken link to ${target}`]
  if (anchor === '' || !target.endsWith('.md') || listAnchors(readPage(target)).includes(anchor)) return []
  return [`${source}: ${target} has no section #${anchor}`]
}

function findDeadLinks(page) {
  const text = withoutCodeBlocks(readPage(page)).replace(/`[^`]*`/g, '')
  return [...text.matchAll(/\]\((?!https?:|mailto:)([^)#\s]*)#?([^)\s]*)\)/g)].flatMap(([, path, anchor]) =>
    checkLink(page, path === '' ? page : join(dirname(page), path), anchor),
  )
}

/** Checks the pages that a source file names, as `docs/page.md#anchor` or as `"Heading" in docs/page.md`. */
function findDeadMentions(file) {
  const mentions = readPage(file).matchAll(
    /(?:"([^"\n]+)" in `?)?(?<![\w/])(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g,
  )
  return [...mentions].flatMap(([, heading = '', page, anchor]) =>
    checkLink(file, page, anchor ?? toAnchor(heading)),
  )
}

const files = filesUnder('.')
const pages = files.filter((file) => file.endsWith('.md'))
const docs = pages.filter((page) => /^docs\b/.test(page))
const sources = files.filter((file) => /^(src|cli|examples|observability)\b/.test(file))
const problems = [
  ...findLengthProblems(),
  ...['README.md', ...docs].flatMap(findWideCells),
  ...pages.flatMap(findDeadLinks),
  ...sources.flatMap(findDeadMentions),
]
for (const problem of problems) console.log(problem)
process.exitCode = problems.length === 0 ? 0 : 1
