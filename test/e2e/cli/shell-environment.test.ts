import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { ENV_PROGRAM, shellEnvironment } from '../../../cli/src/running/shell-environment.ts'
import { requireLinux } from '../../support/requirements.ts'

const VARIABLES = { 'mail.password': 'a secret', 'api-key': `'"$HOME\\ #\n`, 'a b': '', IFS: 'x' }

/** Runs a program with its arguments through the launcher, or with `wrapper` in front of the launcher. */
function launch(wrapper: string, ...command: string[]): string {
  const { env, launcher } = shellEnvironment(ENV_PROGRAM, VARIABLES)
  const args = ['-c', `exec ${wrapper} ${launcher} "$@"`, 'sh', ...command]
  return spawnSync('/bin/sh', args, { env, encoding: 'utf8' }).stdout
}

test('variables whose names a shell drops reach the command without being arguments of a process', () => {
  requireLinux()
  expect(launch('', ENV_PROGRAM, '-0').split('\0').slice(0, -1).sort()).toEqual(
    Object.entries(VARIABLES)
      .map((entry) => entry.join('='))
      .sort(),
  )
  const launcherArguments = launch('/bin/echo', 'job')
  expect(launcherArguments).toMatch(/^\/usr\/bin\/env .* job\n$/s)
  expect(launcherArguments).not.toContain('secret')
})

test('env reads the variables before it meets -u, which on macOS and FreeBSD takes effect at once', () => {
  requireLinux()
  expect(launch('/bin/echo', 'job')).toMatch(/^\/usr\/bin\/env -S /)
})
