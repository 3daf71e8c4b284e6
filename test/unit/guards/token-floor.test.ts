import { expect, test } from 'vitest'
import { HoldfastError, StaleTokenError, TokenFloor } from '../../../src/index.ts'

test('TokenFloor accepts equal and higher tokens, and remembers the highest', () => {
  const floor = new TokenFloor('the report')
  expect(floor.floor).toBe(0)
  for (const token of [1, 1, 4, 4, 9]) {
    floor.pass(token)
    expect(floor.floor).toBe(token)
  }
})

test('TokenFloor rejects a lower token with a StaleTokenError that names both tokens', () => {
  const floor = new TokenFloor('the report')
  floor.pass(5)
  const attempt = () => floor.pass(4)
  expect(attempt).toThrow(StaleTokenError)
  expect(attempt).toThrow(HoldfastError)
  expect(attempt).toThrow(
    expect.objectContaining({
      code: 'HOLDFAST_STALE_TOKEN',
      resource: 'the report',
      token: 4,
      floor: 5,
      lock: undefined,
      message: expect.stringMatching(
        /^The token 4 is stale: 'the report' has seen 5\. Stop, .*raiseToken\(5\)/,
      ) as string,
    }),
  )
  expect(floor.floor).toBe(5)
})

test.for([undefined, '5', NaN, 0, -3, 1.5, Infinity, 2 ** 53])(
  'TokenFloor rejects %s as an invalid token',
  (token) => {
    const floor = new TokenFloor('the report')
    expect(() => floor.pass(token as number)).toThrow(/A token must be/)
    expect(floor.floor).toBe(0)
  },
)
