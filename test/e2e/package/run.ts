/** Runs a program as a user would, outside npm and the test runner. */
import { spawnSync } from 'node:child_process'

export interface Result {
  readonly status: number | null
  readonly stdout: string
  readonly stderr: string
}

export function run(command: string, args: readonly string[], cwd: string): Result {
  const { status, stdout, stderr, error } = spawnSync(command, args, {
    cwd,
    encoding: 'utf8',
    env: bareEnv(),
  })
  if (error !== undefined) throw error
  return { status, stdout, stderr }
}

/** Returns the environment without the variables that npm and the test runner set. */
function bareEnv(): NodeJS.ProcessEnv {
  const ours = /^(npm_|NODE_|VITEST|INIT_CWD)/
  return Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !ours.test(name) || name === 'NODE_EXTRA_CA_CERTS'),
  )
}
