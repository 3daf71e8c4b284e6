/** Parses the ACL rules out of docs/stores/redis-security.md. */
import { readPage } from './manual.ts'

const block = readPage('docs/stores/redis-security.md').section('ACL rules').block('every user')

/** Maps the label of each line to its rules. An indented line continues the previous one. */
const lines = new Map(
  [...block.replaceAll(/\n +/g, ' ').matchAll(/^(\S+(?: \S+)*) {2,}(.+)$/gm)].map(
    ([, name = '', rules = '']) => [name, rules],
  ),
)

function rulesOf(name: string): readonly string[] {
  const line = lines.get(name)
  if (line === undefined) throw new Error(`docs/stores/redis-security.md has no rules for ${name}`)
  const [, other] = /^as (\w+)/.exec(line) ?? []
  return [...(other === undefined ? [] : rulesOf(other)), ...(line.match(/[+~&]\S+/g) ?? [])]
}

/**
 * Returns the `ACL SETUSER` rules for the lines with these labels. They allow lock names that start with
 * `app:`.
 */
export function rulesFor(...names: readonly string[]): readonly string[] {
  return [...new Set(['every user', ...names].flatMap(rulesOf))]
}
