import { expect, test } from 'vitest'
import { createHoldfast } from '../../../src/index.ts'
import { lookUp } from '../../../src/util/lookups.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { NameServer } from '../../support/name-server.ts'

simulateEachTest()

test('callers share a pending lookup, and neither its failure nor its answer is remembered', async () => {
  const names = new NameServer()
  names.delayMs = Infinity
  const failures = await Promise.allSettled([lookUp(names.host), lookUp(names.host)])
  expect(failures).toMatchObject([{ reason: { code: 'EAI_AGAIN' } }, { reason: { code: 'EAI_AGAIN' } }])
  names.delayMs = 0
  for (const lookupCount of [2, 3]) {
    expect(await lookUp(names.host)).toMatchObject([{ address: '127.0.0.1' }])
    expect(names.lookupCount).toBe(lookupCount)
  }
})

test.each(['redis', 'postgres', 'mysql'])('all attempts at a %s address share one lookup', async (scheme) => {
  const names = new NameServer()
  names.delayMs = Infinity
  await using holdfast = createHoldfast(`${scheme}://app@${names.host}/1`)
  await expect(holdfast.lock('x').acquire({ waitTime: 15_000 })).rejects.toThrow(names.host)
  expect(names.lookupCount).toBe(1)
})
