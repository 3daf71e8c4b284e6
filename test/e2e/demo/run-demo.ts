/** Runs the demo as a child process and captures its output. */
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { TS_LOADER } from '../../support/ts-loader.ts'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

export interface DemoRun {
  readonly process: ChildProcess
  /** The stdout and stderr received so far. */
  readonly output: string
  readonly ended: Promise<DemoResult>
  /** Resolves when the output matches. */
  printed(pattern: RegExp): Promise<RegExpExecArray>
}

export interface DemoResult {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Starts the demo without inheriting the tests' own `REDIS_URL`. */
export function startDemo(args: readonly string[], env: NodeJS.ProcessEnv = {}): DemoRun {
  const child = spawn(process.execPath, ['--import', TS_LOADER, 'demo/main.ts', ...args], {
    cwd: ROOT,
    env: { ...process.env, REDIS_URL: '', ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  running.add(child)
  const text = { stdout: '', stderr: '' }
  child.stdout.setEncoding('utf8').on('data', (chunk: string) => (text.stdout += chunk))
  child.stderr.setEncoding('utf8').on('data', (chunk: string) => (text.stderr += chunk))
  const ended = new Promise<DemoResult>((resolve) => {
    child.once('close', (code) => {
      running.delete(child)
      resolve({ code, ...text })
    })
  })
  const run = {
    process: child,
    get output() {
      return text.stdout + text.stderr
    },
    ended,
    async printed(pattern: RegExp) {
      // The test's timeout bounds this loop.
      while (!pattern.test(run.output) && child.exitCode === null)
        await Promise.race([once(child.stdout, 'data'), ended])
      const found = pattern.exec(run.output)
      if (found === null) throw new Error(`the demo ended without ${String(pattern)}:\n${run.output}`)
      return found
    },
  }
  return run
}

export async function runDemo(args: readonly string[], env?: NodeJS.ProcessEnv): Promise<DemoResult> {
  return startDemo(args, env).ended
}

/** The pids that the workers of the first scene printed. */
export function workerPids(stdout: string): readonly number[] {
  return [...stdout.matchAll(/\(pid (\d+)\)/g)].map(([, pid]) => Number(pid))
}

export function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}
