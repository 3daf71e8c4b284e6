/** Checks docs/reference/metrics.md against the event types in src/diagnostics.ts. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { readPage } from '../../support/manual.ts'

const page = readPage('docs/reference/metrics.md')
const source = readFileSync(new URL('../../../src/diagnostics.ts', import.meta.url), 'utf8')

/** Returns the fields of an exported type, inherited fields first. */
function fieldsOf(type: string): readonly string[] {
  const alias = new RegExp(`^export type ${type} = (\\w+)$`, 'm').exec(source)?.[1]
  if (alias !== undefined) return fieldsOf(alias)
  const found = new RegExp(`^export interface ${type}(?: extends ([\\w, ]+))? {\\n(.*?)^}`, 'ms').exec(source)
  if (found === null) throw new Error(`src/diagnostics.ts has no ${type}`)
  const [, parents = '', body = ''] = found
  const own = [...body.matchAll(/^ {2}readonly (\w+)/gm)].map(([, name = '']) => name)
  return [...new Set([...parents.split(', ').filter(Boolean).flatMap(fieldsOf), ...own])]
}

const events = [...source.matchAll(/^ {2}'(holdfast:[\w:]+)': (\w+)$/gm)].map(
  ([, channel = '', type = '']) => ({ channel, type, fields: fieldsOf(type) }),
)

test('docs/reference/metrics.md lists every event with its type and fields', () => {
  expect(events.length).toBeGreaterThan(10)
  const listed = page
    .rows()
    .map((row) => row.map((cell) => cell.replaceAll('`', '')))
    .filter(([channel]) => channel?.startsWith('holdfast:'))
    .map(([channel, , type, fields]) => ({ channel, type, fields: fields?.split(', ') }))
  expect(listed).toEqual(events)
})

test('docs/reference/metrics.md lists every kind of diagnosis', () => {
  const [, union = ''] = /readonly kind:\n((?: +\| '.*'\n)+)/.exec(source) ?? []
  const rows = page.section('Diagnoses').rows()
  expect(rows.map(([kind]) => kind?.slice(1, -1))).toEqual(union.match(/[\w-]+/g))
})
