// Reads the manual's table of contents, docs/index.md, for the sidebar and for llms.txt.
import { readFileSync } from 'node:fs'
import { posix } from 'node:path'

const read = (path) => readFileSync(new URL(`../${path}`, import.meta.url), 'utf8')

/** Returns the sections of docs/index.md. Their `items` are subsections, and pages with a repository `path`. */
export function readContents() {
  const sections = []
  let current
  const lines = read('docs/index.md').matchAll(/^(?:(###?) (.+)|- \[(.+?)\]\((.+?)\))/gm)
  for (const [, level, heading, text, target] of lines) {
    if (level === undefined) {
      current.items.push({ text, path: posix.join('docs', target) })
    } else {
      current = { text: heading, items: [] }
      const siblings = level === '##' ? sections : sections.at(-1).items
      siblings.push(current)
    }
  }
  return sections
}

/** Returns an index in the format of https://llmstxt.org. It links to the Markdown, which the site also serves. */
export function llmsIndex() {
  const list = ({ text, items }, parent) => {
    const title = parent === undefined ? text : `${parent}: ${text}`
    const links = items
      .filter(({ path }) => path?.endsWith('.md'))
      .map((page) => `- [${page.text}](${page.path})`)
    const subsections = items.filter((item) => item.items !== undefined).flatMap((item) => list(item, title))
    return links.length === 0 ? subsections : [`## ${title}`, links.join('\n'), ...subsections]
  }
  const paragraphs = [
    '# Holdfast',
    `> ${JSON.parse(read('package.json')).description}`,
    'For one lock, read the [README](index.md) and [Using a lock](docs/using.md). ' +
      'The installed package has the manual too, in `node_modules/holdfast/docs`.',
    ...readContents().flatMap((section) => list(section)),
    '## Optional',
    [
      '- [API reference](api/holdfast/index.md)',
      '- [Examples](examples/index.md)',
      '- [Benchmarks](docs/design/benchmarks.md)',
      '- [Architecture](docs/design/architecture.md)',
      '- [The Redis protocol](docs/design/protocol.md)',
    ].join('\n'),
  ]
  return `${paragraphs.join('\n\n')}\n`
}
