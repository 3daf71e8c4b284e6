/** Only what a command has started is ever signalled. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, test } from 'vitest'
import { isReplaced, leaderOf, signalAll, signalGroup } from '../../../cli/src/running/processes.js'

test('a number that belongs to another process by now is told from the first one', async () => {
  const child = spawn('sleep', ['60'], { detached: true, stdio: 'ignore' })
  const leader = leaderOf(child.pid ?? 0)
  expect(leader.began).toMatch(/^\d+$/)
  expect(isReplaced(leader)).toBe(false)
  expect(isReplaced({ ...leader, began: '1' })).toBe(true)
  signalAll([leader.id], 'SIGKILL')
  expect(await once(child, 'exit')).toEqual([null, 'SIGKILL'])
  // Nobody has it now.
  expect(isReplaced(leader)).toBe(false)
})

test('numbers that mean our own group, or everybody, reach nobody', () => {
  // Signal 0 only asks whether anybody would be reached.
  for (const id of [0, 1, -1, NaN, 1.5]) expect(signalGroup(id, 0)).toBe(false)
})
