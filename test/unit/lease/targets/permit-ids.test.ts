import { expect, test } from 'vitest'
import { newPermitIds } from '../../../../src/lease/targets/permit-ids.ts'

test('permit ids have 32 hex digits and are random, also across refills of the pool', () => {
  const ids = [1, 1_000, 1, 3].flatMap((count) => newPermitIds(count).split(','))
  expect(ids.filter((id) => /^[0-9a-f]{32}$/.test(id))).toHaveLength(1_005)
  // Leave out the first eight digits, which the time alone would make differ.
  expect(new Set(ids.map((id) => id.slice(8))).size).toBe(1_005)
})
