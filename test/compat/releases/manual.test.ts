/** Compiles the code blocks of the latest release's manual against today's types. */
import { pathToFileURL } from 'node:url'
import { beforeAll, expect, test } from 'vitest'
import { ensureRelease, LATEST_RELEASE } from '../../../tools/test/release.mjs'
import { typeErrorsInManual } from '../../e2e/docs/type-errors.ts'
import { listBlocksUnder } from '../../support/manual.ts'
import { BROKEN_BLOCKS } from './exceptions.ts'

const release = ensureRelease(LATEST_RELEASE)
const blocks = listBlocksUnder(pathToFileURL(`${release}/`), ['ts', 'js']).filter(
  ({ page }) => !page.startsWith('docs/design/'),
)
const placeOf = (error: string): string => error.slice(0, error.indexOf(': '))

/** Some blocks use the reader's own names or packages, so only the errors that the release's own types do not give count. */
let newErrors: readonly string[]
beforeAll(() => {
  const ownErrors = typeErrorsInManual(blocks, { writtenFor: release, checkedAgainst: release })
  expect(ownErrors.filter((error) => error.includes("module 'holdfast"))).toEqual([])
  newErrors = typeErrorsInManual(blocks, { writtenFor: release }).filter(
    (error) => !ownErrors.includes(error),
  )
}, 240_000)

test('every code block compiles as well as it did in the release, except those with an upgrade step', () => {
  expect(newErrors.filter((error) => !Object.hasOwn(BROKEN_BLOCKS, placeOf(error)))).toEqual([])
})

test('each code block that is listed as an exception fails to compile', () => {
  expect(Object.keys(BROKEN_BLOCKS).filter((place) => !newErrors.map(placeOf).includes(place))).toEqual([])
})
