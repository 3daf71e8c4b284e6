/** Starts the program of docs/objects/red-locks.md while some of its three servers cannot be used. */
import { expect, onTestFinished, test } from 'vitest'
import { readPage } from '../../support/manual.ts'
import { startRedis } from '../../support/server.ts'
import { startPasted } from './pasted-code.ts'

const PROGRAM = `${readPage('docs/objects/red-locks.md').block('.redLock(')}
function sendReport() { console.log('sent') }`

async function startMember(state: string): Promise<string> {
  const server = await startRedis({ access: { password: 'right' } })
  onTestFinished(() => server.stop())
  if (state === 'down') await server.kill()
  if (state === 'frozen') server.pause()
  return `redis://:${state === 'refusing' ? 'mistyped' : 'right'}@127.0.0.1:${server.port}`
}

async function runWith(...states: readonly string[]) {
  const addresses = await Promise.all(states.map(startMember))
  return startPasted(PROGRAM, { LOCKS_URLS: addresses.join() }).ended
}

test.for([
  ['is down', 'down', /ECONNREFUSED/],
  ['does not answer', 'frozen', /Starting without/],
  ['refuses the password', 'refusing', /WRONGPASS/],
] as const)('takes the lock, and reports a server that %s', async ([, state, report]) => {
  const { stderr, ...exit } = await runWith(state, 'up', 'up')
  expect(exit, stderr).toEqual({ code: 0, stdout: 'sent\n' })
  expect(stderr).toMatch(report)
})

test('fails if a majority refuses the password', async () => {
  const { stderr, ...exit } = await runWith('refusing', 'refusing', 'up')
  expect(exit).toEqual({ code: 1, stdout: '' })
  expect(stderr).toMatch(/WRONGPASS.*QuorumError/s)
})
