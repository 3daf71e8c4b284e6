import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { isAwaitedBy } from '../../../cli/src/running/processes.ts'

/** Starts `cat` in a new session and sleeps in `sigwait` until it ends, as dumb-init does. */
const INIT = `
import signal, subprocess
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])
child = subprocess.Popen('cat', start_new_session=True)
print(child.pid, flush=True)
signal.sigwait([signal.SIGCHLD])
child.wait()
`

test('a process in another session counts as awaited while its parent sleeps in sigwait', async () => {
  const init = spawn('python3', ['-c', INIT], { detached: true, stdio: ['pipe', 'pipe', 'inherit'] })
  onTestFinished(() => void init.stdin.end())
  const childPid = Number(String(await once(init.stdout, 'data')))
  await expect.poll(() => isAwaitedBy(Number(init.pid), childPid), { timeout: 10_000 }).toBe(true)
})
