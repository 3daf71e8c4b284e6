// Collects the site's pages in build/pages: the manual, every file that it links to, and the API reference.
// Files keep their paths, so the links that work on GitHub work on the site.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { llmsIndex } from './contents.mjs'

export const root = join(import.meta.dirname, '..')
export const pagesFolder = join(import.meta.dirname, 'build/pages')

/** The repository's pages that the manual names without a link, because the package does not contain them. */
export const PROJECT_PAGES = [
  { text: 'Benchmarks', path: 'docs/design/benchmarks.md' },
  { text: 'The last safety run', path: 'safety/report.md' },
  { text: 'Architecture', path: 'docs/design/architecture.md' },
  { text: 'The Redis protocol', path: 'docs/design/protocol.md' },
  { text: 'Contributing', path: 'CONTRIBUTING.md' },
  { text: 'Changelog', path: 'CHANGELOG.md' },
]

/** Matches code, which must stay as it is, or else the target of a relative link. */
const CODE_OR_LINK = /^( *)```.*?^\1```$|`[^`]*`|(?<=\]\()(?![a-z]+:)(?<target>[^)#\s]+)/gms

const isFolder = (path) => statSync(join(root, path)).isDirectory()
const isImage = (path) => path.endsWith('.svg')

/** Returns the path on the site of a file or folder of the repository. */
export function pageOf(path) {
  if (isFolder(path)) return posix.join(path, 'index.md')
  if (posix.basename(path) === 'README.md') return posix.join(path, '../index.md')
  // VitePress leaves out hidden folders, such as .github.
  const visible = path.replace(/^\./, '')
  return path.endsWith('.md') || isImage(path) ? visible : `${visible}.md`
}

/** Returns a colon and the first sentence of the comment with which an example starts. */
function summaryOf(path) {
  if (!path.startsWith('examples/')) return ''
  const comment = /^(\/\/.*\n)*/.exec(readFileSync(join(root, path), 'utf8'))[0]
  return `: ${
    comment
      .replaceAll(/\s*\/\/ /g, ' ')
      .trim()
      .split(/(?<=\.) /)[0]
  }`
}

/** Returns the Markdown for a path: a page as it is, a folder as a list, and any other file as a code block. */
function markdownOf(path) {
  if (isFolder(path)) {
    // Folders of tests only name their files, which would otherwise be a large part of the site.
    const toItem = (name) =>
      path.startsWith('test/') ? `- \`${name}\`\n` : `- [${name}](${name})${summaryOf(`${path}/${name}`)}\n`
    const intro = path === 'examples' ? '[The manual](../docs/index.md) says how to run an example.\n\n' : ''
    return `# ${path}\n\n${intro}${readdirSync(join(root, path)).map(toItem).join('')}`
  }
  const text = readFileSync(join(root, path), 'utf8')
  // A generated page starts with a note for its editors.
  if (path.endsWith('.md')) return text.replace(/^<!--.*?-->\s*/s, '')
  const [fence, language] = ['`'.repeat(3), posix.extname(path).slice(1) || 'text']
  return `# ${path}\n\n${fence}${language}\n${text}${fence}\n`
}

/** Writes a path's page, and returns the paths that it links to. */
function writePage(path) {
  const page = pageOf(path)
  if (isImage(path)) {
    write(page, readFileSync(join(root, path), 'utf8'))
    return []
  }
  const folder = posix.dirname(page)
  const linked = []
  const text = markdownOf(path).replace(CODE_OR_LINK, (match, _indent, target) => {
    // The manual can only name a page that the package lacks. The site has it, so the name becomes a link.
    const named = PROJECT_PAGES.find((other) => match === `\`${other.path}\``)
    if (named !== undefined) return `[${match}](./${posix.relative(folder, pageOf(named.path))})`
    if (target === undefined) return match
    const file = posix.join(folder, target).replace(/\/$/, '')
    if (!existsSync(join(root, file))) throw new Error(`${path}: broken link to ${file}`)
    const readme = `${file}/README.md`
    linked.push(existsSync(join(root, readme)) ? readme : file)
    return `./${posix.relative(folder, pageOf(file))}`
  })
  write(page, text)
  return linked
}

/** Leaves an unchanged file alone, so that the preview reloads only what was edited. */
function write(path, text) {
  const file = join(pagesFolder, path)
  mkdirSync(join(file, '..'), { recursive: true })
  if (!existsSync(file) || readFileSync(file, 'utf8') !== text) writeFileSync(file, text)
}

export function writePages() {
  const paths = new Set(['README.md', 'docs/index.md', 'examples', ...PROJECT_PAGES.map(({ path }) => path)])
  // A Set's iterator also visits the items that are added on the way.
  for (const path of paths) for (const linked of writePage(path)) paths.add(linked)
  write('public/llms.txt', llmsIndex())
}

/** Starts a new set of pages with the API reference. */
export function writeApiReference() {
  rmSync(pagesFolder, { recursive: true, force: true })
  const typedoc = join(root, 'node_modules/typedoc/bin/typedoc')
  const args = [typedoc, '--emit', 'docs', '--out', join(pagesFolder, 'api')]
  execFileSync(process.execPath, args, { cwd: root, stdio: 'inherit' })
}
