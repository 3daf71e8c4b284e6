/** Checks that the CLI signals only processes that the command started. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import {
  findDescendantGroups,
  isPidReused,
  identifyLeader,
  signalAll,
  signalGroup,
} from '../../../cli/src/running/processes.ts'
import { requireLinux } from '../../support/requirements.ts'

test('isPidReused detects a reused pid by its start time', async () => {
  requireLinux()
  const child = spawn('sleep', ['60'], { detached: true, stdio: 'ignore' })
  const leader = identifyLeader(child.pid ?? 0)
  expect(leader.startTime).toMatch(/^\d+$/)
  expect(isPidReused(leader)).toBe(false)
  expect(isPidReused({ ...leader, startTime: '1' })).toBe(true)
  signalAll([leader.id], 'SIGKILL')
  expect(await once(child, 'exit')).toEqual([null, 'SIGKILL'])
  // A pid that no process has does not count as reused.
  expect(isPidReused(leader)).toBe(false)
})

test("signalGroup() refuses a process group id that is invalid, or that means the caller's own group or all processes", () => {
  // Signal 0 only checks that the target exists.
  for (const id of [0, 1, -1, NaN, 1.5]) expect(signalGroup(id, 0)).toBe(false)
})

test("a step that joins the group of the user's shell does not make that group the command's", async () => {
  requireLinux()
  const program = `import os, time
shell = os.getpid()
if os.fork() == 0:
  os.setpgid(0, 0)
  if os.fork() == 0:
    os.setpgid(0, shell)
    print(os.getppid(), flush=True)
time.sleep(60)`
  const shell = spawn('python3', ['-c', program], { detached: true })
  onTestFinished(() => signalAll([shell.pid ?? 0], 'SIGKILL'))
  const command = Number(String(await once(shell.stdout, 'data')))
  expect(command).toBeGreaterThan(1)
  expect(findDescendantGroups([command])).toEqual([])
})
