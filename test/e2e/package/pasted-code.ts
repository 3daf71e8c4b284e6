/** Puts code blocks of the manual together, as a reader would. */
import { readFileSync } from 'node:fs'

export type Replacement = readonly [from: string | RegExp, to: string]

/** Returns the first code block of a page that contains the text. */
export function blockOf(page: string, text: string): string {
  const markdown = readFileSync(new URL(`../../../docs/${page}.md`, import.meta.url), 'utf8')
  const block = markdown.match(/(?<=```[tj]s\n).*?(?=```)/gs)?.find((code) => code.includes(text))
  if (block === undefined) throw new Error(`No code in ${page}.md contains ${text}`)
  return block
}

export const SERVICE = blockOf('shutdown', 'function runService')

/** Joins blocks into one module that imports each name once. What they declare, and do not define, must be global. */
export function paste(...blocks: readonly string[]): string {
  const imports = new Set<string>()
  const body = blocks
    .join('\n')
    .replaceAll(/^(declare|import type) .*/gm, '')
    .replaceAll(/^import \{ (.*) \} from (.*)/gm, (_, names: string, from: string) => {
      for (const name of names.split(', ')) imports.add(`import { ${name} } from ${from}`)
      return ''
    })
  return [...imports, body].join('\n')
}

/** Throws if a replacement changes nothing, so that an edit of a page cannot silently disable it. */
export function replaceIn(source: string, replacements: readonly Replacement[]): string {
  return replacements.reduce((code, [from, to]) => {
    const changed = code.replace(from, to)
    if (changed === code) throw new Error(`The code does not contain ${String(from)}`)
    return changed
  }, source)
}
