/** Which replies may move a deadline. The tests of `Hold` cover drift and suspension. */
import { expect, test } from 'vitest'
import { Deadline, wallOffset } from '../../../../src/lease/hold/deadline.ts'
import { ManualClock } from '../../../../src/util/clock.ts'

/** Returns, at 500 ms, the deadline of a grant for 10 s that was sent at 100 ms. */
function grant(clockStepMs = 0) {
  const clock = new ManualClock()
  const reply = (sentAtMs: number, ttlMs: number) => ({ sentAtMs, ttlMs, wallOffsetMs: wallOffset(clock) })
  clock.block(500)
  const deadline = new Deadline({ clock, drift: 0, clockStepMs, acknowledgement: reply(100, 10_000) })
  return { clock, deadline, reply }
}

test("a deadline is earlier by one step of the store's clock", () => {
  expect(grant(16).deadline.atMs).toBe(grant().deadline.atMs - 16)
})

test.for(['shorten', 'reset'])(
  '%s() lowers the TTL, and an older renewal cannot raise it again',
  (method) => {
    const { deadline, reply } = grant()
    if (method === 'shorten') deadline.shorten(1_000)
    else deadline.reset(reply(500, 1_000))
    expect(deadline.isLatestReply(500)).toBe(false)
    deadline.acknowledge(reply(500, 10_000))
    expect([deadline.remainingMs, deadline.ttlToRequest(1)]).toEqual([998, 998])
  },
)

test('reset() reports a deadline that has passed, and does not revive it', () => {
  const { clock, deadline, reply } = grant()
  clock.block(10_000)
  expect([deadline.reset(reply(clock.now(), 1_000)), deadline.remainingMs]).toEqual([false, 0])
})

test('a reply is outdated once a later command has been acknowledged', () => {
  const { deadline, reply } = grant()
  expect([deadline.isLatestReply(99), deadline.isLatestReply(300)]).toEqual([false, true])
  for (const sentAtMs of [400, 200]) deadline.acknowledge(reply(sentAtMs, 1))
  expect([deadline.isLatestReply(300), deadline.isLatestReply(400)]).toEqual([false, true])
  expect(deadline.longestTtlMs).toBe(10_000)
})

test('shorten() also lowers a TTL that a renewal has raised', () => {
  const { deadline, reply } = grant()
  deadline.acknowledge(reply(400, 60_000))
  deadline.shorten(20_000)
  expect(deadline.remainingMs).toBe(19_998)
})

test('a deadline is certain until it passes, but not during a removal or after one', () => {
  const [passing, removed] = [grant(), grant().deadline]
  passing.clock.block(passing.deadline.remainingMs - 1)
  expect(passing.deadline.isCertain).toBe(true)
  passing.clock.block(1)
  removed.beginRemoval()
  expect([passing.deadline.isCertain, removed.isCertain]).toEqual([false, false])
  removed.endRemoval()
  expect(removed.isCertain).toBe(false)
})
