/** Only what a command has started is ever signalled. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, test } from 'vitest'
import { isPidReused, identifyLeader, signalAll, signalGroup } from '../../../cli/src/running/processes.js'

test('a number that belongs to another process by now is told from the first one', async () => {
  const child = spawn('sleep', ['60'], { detached: true, stdio: 'ignore' })
  const leader = identifyLeader(child.pid ?? 0)
  expect(leader.startTime).toMatch(/^\d+$/)
  expect(isPidReused(leader)).toBe(false)
  expect(isPidReused({ ...leader, startTime: '1' })).toBe(true)
  signalAll([leader.id], 'SIGKILL')
  expect(await once(child, 'exit')).toEqual([null, 'SIGKILL'])
  // Nobody has it now.
  expect(isPidReused(leader)).toBe(false)
})

test('numbers that mean our own group, or everybody, reach nobody', () => {
  // Signal 0 only asks whether anybody would be reached.
  for (const id of [0, 1, -1, NaN, 1.5]) expect(signalGroup(id, 0)).toBe(false)
})
