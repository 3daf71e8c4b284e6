/**
 * Passes environment variables through `/bin/sh` to a command without changing them. Variables that the shell
 * would alter get temporary names, and the `env` program restores the original names.
 */

import { spawnSync } from 'node:child_process'

/** The program that restores the environment. */
export const ENV_PROGRAM = '/usr/bin/env'

/** Environment variables that a shell adds by itself when it starts a program. */
const SHELL_ADDED_VARIABLES = ['PWD', 'OLDPWD', 'SHLVL', '_']
/**
 * Matches environment variables that a shell would reset, drop or interpret. This includes `holdfast_*`,
 * which the CLI's own shell scripts use.
 */
const SHELL_SPECIAL_VARIABLES =
  /^(?:IFS|OPT(?:IND|ARG|ERR)|P?PID|PS\d|LINENO|S?RANDOM|SECONDS|TMOUT|SHELLOPTS|POSIXLY_CORRECT|BASH\w*|holdfast_\w*)$/
/**
 * Matches the variable names that every shell passes on to its children. A shell may drop variables with
 * other names, such as `db.url`.
 */
const IDENTIFIER = /^[A-Za-z_]\w*$/

/** How to start a command from a shell. */
export interface ShellEnvironment {
  /** The environment for the shell. */
  readonly env: NodeJS.ProcessEnv
  /**
   * The shell text to put before the command: a call of the `env` program that restores the command's
   * environment. The text contains references such as `$name` instead of values, because `ps` shows the
   * shell's arguments to other users.
   */
  readonly launcher: string
}

/**
 * Prepares to start `file` through a shell with exactly the variables in `commandEnv`. Returns the shell's
 * own environment, and the text to put before the command in the shell script.
 */
export function shellEnvironment(file: string, commandEnv: NodeJS.ProcessEnv): ShellEnvironment {
  const entries = Object.entries(commandEnv)
  const expandsInEnv = hasUnusualNames(commandEnv) && hasSplitOption()
  const renamedVariables = entries
    .filter(([name]) => isAlteredByShell(name))
    .map(([name, value = ''], index) => [`holdfast_${String(index)}`, `${name}=${value}`] as const)
  const names = renamedVariables.map(([name]) => name)
  const envArgs = [
    ...[...SHELL_ADDED_VARIABLES, ...names].map((name) => `-u ${name}`),
    '--',
    ...names.map((name) => (expandsInEnv ? `\\\${${name}}` : `"$${name}"`)),
  ].join(' ')
  const launcherArgs = [
    ENV_PROGRAM,
    // On macOS and FreeBSD, `-u` takes effect at once, so it must not come before the expansion by `-S`.
    expandsInEnv ? `-S "${envArgs}"` : envArgs,
    // `env` would mistake a program path that contains `=` for a variable assignment. To avoid that, `env`
    // runs `nice -n 0`, which in turn runs the program at an unchanged priority.
    ...(file.includes('=') ? ['nice -n 0'] : []),
  ]
  return {
    env: Object.fromEntries([...entries.filter(([name]) => !isAlteredByShell(name)), ...renamedVariables]),
    launcher: launcherArgs.join(' '),
  }
}

/**
 * Whether the launcher would put a variable such as `db.password` into the arguments of `env`, where `ps` shows it.
 * That happens only with an `env` that lacks `-S`, such as BusyBox's.
 */
export function wouldShowVariables(commandEnv: NodeJS.ProcessEnv): boolean {
  return hasUnusualNames(commandEnv) && !hasSplitOption()
}

function hasUnusualNames(commandEnv: NodeJS.ProcessEnv): boolean {
  return Object.keys(commandEnv).some((name) => !IDENTIFIER.test(name))
}

function isAlteredByShell(name: string): boolean {
  return !IDENTIFIER.test(name) || SHELL_ADDED_VARIABLES.includes(name) || SHELL_SPECIAL_VARIABLES.test(name)
}

/** Whether `env` has the option `-S`, with which it expands variables by itself. */
function hasSplitOption(): boolean {
  return spawnSync(ENV_PROGRAM, ['-S', '-i'], { stdio: 'ignore' }).status === 0
}
