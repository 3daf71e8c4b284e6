import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { readPage } from '../../support/manual.ts'
import { BROKEN_BLOCKS, BROKEN_EXAMPLES } from './exceptions.ts'

test("each exception names an upgrade step in this version's section of the changelog", () => {
  const manifest = readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')
  const { version } = JSON.parse(manifest) as { version: string }
  const section = readPage('CHANGELOG.md')
    .text.split(/^## /m)
    .find((text) => text.startsWith(`${version} `))
  const steps = section?.split(/^### /m).find((text) => text.startsWith('Before you upgrade'))
  const leads = steps?.replaceAll(/\n +/g, ' ').match(/(?<=^- \*\*).*?(?=\*\*)/gm) ?? []
  const exceptions = Object.entries({ ...BROKEN_BLOCKS, ...BROKEN_EXAMPLES })
  expect(exceptions.filter(([, step]) => !leads.some((lead) => lead.includes(step)))).toEqual([])
})
