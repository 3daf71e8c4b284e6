import { expect, test } from 'vitest'
import {
  DEFAULT_SERVICE,
  planPayments,
  summariseTurns,
  verifyWrites,
} from '../../../bench/support/service.ts'

const served = (...latencies: number[]) => latencies.map((latencyMs) => ({ status: '200', latencyMs }))
const TURN = { answers: [served(10), served(30, 12)], stored: 3, cpuMs: 6, memoryMb: 90 }

test('only duplicates share a user, and they go to different processes', () => {
  const payments = [1, 2].flatMap((seed) => planPayments({ ...DEFAULT_SERVICE, seed, seconds: 0 }, 50))
  expect(new Set(payments.map(({ user }) => user)).size).toBe(100)
  expect(payments.filter(({ processes }) => new Set(processes).size === 2)).toHaveLength(4)
})

test('a collision counts with its slower request, CPU time is per request, and memory is the peak', () => {
  expect(summariseTurns([{ ...TURN, memoryMb: 120 }, TURN])).toEqual({
    p50: 12,
    p99: 30,
    collision: 30,
    cpu: 2,
    memoryMb: 120,
  })
})

test.each([
  ['a lock loses a write', true, { ...TURN, stored: 2 }, 'should lose no write, but lost 1'],
  ['duplicates lose no write without a lock', false, TURN, 'should lose writes among duplicates'],
  ['a request is refused', false, { ...TURN, answers: [[{ status: '409', latencyMs: 1 }]] }, 'one got 409'],
])('the run fails if %s', (_, isLocked, turn, message) => {
  expect(() => verifyWrites([turn], { name: 'route', isLocked })).toThrow(message)
})
