import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { EXAMPLES } from '../../../tools/test/examples.mjs'
import { examples } from './examples.ts'

examples('sample')

test("no example reconfigures or empties the reader's Redis", () => {
  const read = (file: string) => readFileSync(new URL(`../../../examples/${file}`, import.meta.url), 'utf8')
  expect(EXAMPLES.filter((file) => /\.(config|configSet|flushall|flushdb)\(/i.test(read(file)))).toEqual([])
})
