import { expect, test } from 'vitest'
import { ReplyTimeout } from '../../../../../src/stores/zookeeper/clients/reply-timeout.ts'

const SESSION_MS = 30_000
const PING_MS = 2_000

/** Plays the pings of one session. */
function startSession() {
  const timeout = new ReplyTimeout()
  let nowMs = 0
  const ping = (silenceMs: number): boolean =>
    timeout.recordSilence(silenceMs, (nowMs += PING_MS), SESSION_MS)
  return {
    /** Returns the silence after which the session leaves a server. */
    staySilent(): number {
      let silenceMs = 0
      while (!ping(silenceMs)) silenceMs += PING_MS
      return silenceMs
    },
    answerPings(durationMs: number, silenceMs = 0): void {
      for (let pings = 0; pings < durationMs / PING_MS; pings++) expect(ping(silenceMs)).toBe(false)
    },
    answerWrite: (durationMs: number) => timeout.recordWrite(durationMs, SESSION_MS),
  }
}

test('the reply timeout starts at a sixth of the session timeout, and doubles up to two thirds', () => {
  const session = startSession()
  expect([1, 2, 3, 4].map(() => session.staySilent())).toEqual([6_000, 12_000, 22_000, 22_000])
})

test('the reply timeout is short again once the next server has answered a write promptly', () => {
  const session = startSession()
  session.staySilent()
  session.answerWrite(10)
  expect(session.staySilent()).toBe(6_000)
})

test('the reply timeout of a session that only waits is short again after a session timeout', () => {
  const session = startSession()
  session.staySilent()
  session.answerPings(SESSION_MS)
  expect(session.staySilent()).toBe(6_000)
})

test('the reply timeout stays long while the server is slow', () => {
  const session = startSession()
  session.staySilent()
  for (let writes = 0; writes < 10; writes++) {
    session.answerPings(4_000, 8_000)
    session.answerWrite(writes % 2 === 0 ? 4_000 : 8_000)
    session.answerPings(10_000)
  }
  expect(session.staySilent()).toBe(12_000)
})

test('slow replies alone do not lengthen the reply timeout', () => {
  const session = startSession()
  session.answerPings(SESSION_MS, 4_000)
  session.answerWrite(4_000)
  expect(session.staySilent()).toBe(6_000)
})
