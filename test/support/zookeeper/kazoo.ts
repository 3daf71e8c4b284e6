/** Runs kazoo in a Python child process. */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { ensureKazoo } from '../../../tools/servers/kazoo.mjs'

const PROGRAM = fileURLToPath(new URL('../../../interop/kazoo/peer.py', import.meta.url))

/** A kazoo class with the documented setting, or a `Lock` without it. */
type Recipe = 'Lock' | 'ReadLock' | 'WriteLock' | 'unconfigured'

export interface Kazoo {
  /** Resolves to whether the command succeeded. Commands run one at a time; only `take` waits. */
  send(verb: 'take' | 'try' | 'release', recipe: Recipe, path: string): Promise<boolean>
  kill(): void
}

export async function startKazoo(port: number): Promise<Kazoo> {
  const env = { ...process.env, PYTHONPATH: await ensureKazoo() }
  const child = spawn('python3', [PROGRAM, String(port)], { env, stdio: ['pipe', 'pipe', 'inherit'] })
  const answers = createInterface(child.stdout)[Symbol.asyncIterator]()
  return {
    send: async (...command) => {
      child.stdin.write(`${command.join(' ')}\n`)
      const answer = await answers.next()
      if (answer.done === true) throw new Error(`Python exited during: ${command.join(' ')}`)
      return answer.value === 'yes'
    },
    kill: () => void child.kill('SIGKILL'),
  }
}
