import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { JournalLine } from '../../../safety/history/events.ts'
import { now } from '../../../safety/history/journal.ts'
import { StallDetector } from '../../../safety/worker/stall-detector.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'hrtime'] }))
afterEach(() => void vi.useRealTimers())

function start() {
  const lines: JournalLine[] = []
  return { lines, detector: new StallDetector((line) => lines.push(line)) }
}

test('records a stall in progress without waiting for the next tick', () => {
  const { lines, detector } = start()
  vi.advanceTimersByTime(100)
  const lastTickAt = now()
  detector.recordUntil(lastTickAt + 50)
  expect(lines).toEqual([{ is: 'stall', from: lastTickAt, t: lastTickAt + 50 }])
})

test('records no stall while the timer is on time', () => {
  const { lines, detector } = start()
  vi.advanceTimersByTime(104)
  detector.recordUntil(now())
  expect(lines).toEqual([])
})
