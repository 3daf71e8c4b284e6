import { spawn, type ChildProcess, type IOType } from 'node:child_process'
import { once } from 'node:events'
import type { Duplex } from 'node:stream'
import { isatty } from 'node:tty'
import { codeOfSignal, CODES } from '../exit.js'
import type { Order } from './protocol.js'
import { extraStdio, firstFree } from './stdio.js'

/** How a command has ended. */
export interface Ended {
  /** As a shell reports it: 128 plus the signal number if it was killed. */
  readonly code: number
  /** Ctrl-C was pressed in its terminal. */
  readonly interrupted: boolean
}

/** A running command and its process group. */
export interface Started {
  readonly pid: number
  readonly group: number
}

type OnStart = (started: Started) => void

const INTERRUPTED = codeOfSignal('SIGINT')
/** The highest descriptor that every shell can redirect. */
const MAX_SHELL_FD = 9

/**
 * Runs a command in its own process group, and resolves when the command itself has ended. Node cannot hand a terminal
 * to another group, so in the foreground a shell with job control does that.
 * @throws what `spawn` does for a file that cannot be started
 */
export function runInGroup(order: Order, onStart: OnStart): Promise<Ended> {
  return order.foreground ? asForegroundJob(order, onStart) : inOwnSession(order, onStart)
}

async function inOwnSession({ file, args, env, descriptors }: Order, onStart: OnStart): Promise<Ended> {
  // In the background of a terminal, the command would consume input that is meant for the foreground job.
  const stdin = isatty(0) ? 'ignore' : 'inherit'
  const child = spawn(file, args, {
    stdio: [stdin, 'inherit', 'inherit', ...extraStdio(descriptors)],
    env,
    detached: true,
  })
  if (child.pid !== undefined) onStart({ pid: child.pid, group: child.pid })
  return { code: await exitOf(child), interrupted: false }
}

/**
 * Runs its arguments as a foreground job. A command stopped by Ctrl-Z would keep the lock, so `fg` resumes it. The
 * shell's job messages are discarded, while the command gets the real stderr from the spare descriptor. Ctrl-C must not
 * end this shell before or after the job, because only it can return the terminal. Variables have our prefix so that
 * they do not overwrite the command's.
 */
function jobScript(spare: string): string {
  return `
holdfast_by=
trap 'holdfast_by=INT' INT
trap : QUIT
set -m
exec ${spare}>&2 2>/dev/null
[ -n "$holdfast_by" ] || /bin/sh -c "$@" 2>&${spare} ${spare}>&-
holdfast_code=$?
while jobs %% >/dev/null; do fg >/dev/null; holdfast_code=$?; done
[ -n "$holdfast_by" ] && exit ${String(INTERRUPTED)}
exit "$holdfast_code"
`
}

/**
 * Leads the job's process group. Its child reports the process ids on the channel, waits until the guardian has
 * recorded them, and becomes the command; `exec` keeps words such as `exit` from running as built-ins. The leader's
 * traps are not inherited, and let it outlive the command to report the exit code.
 */
function leaderScript(channel: string): string {
  return `
holdfast_by=
trap 'holdfast_by=INT' INT
trap : TERM HUP QUIT USR1 USR2
/bin/sh -c 'echo "$$ $PPID" >&${channel} && read -r holdfast_go <&${channel} && exec "$@" ${channel}>&-' holdfast "$@"
holdfast_code=$?
echo "$holdfast_code $holdfast_by" >&${channel}
exit "$holdfast_code"
`
}

/** Shells drop variables whose names are not identifiers, such as bash's exported functions, and reset a few others. */
function throughShell({ file, args, env }: Order): readonly string[] {
  const fragile = Object.entries(env)
    .filter(([name]) => !/^(?!(?:IFS|OPTIND|PPID)$)[A-Za-z_]\w*$/.test(name))
    .map(([name, value = '']) => `${name}=${value}`)
  if (fragile.length === 0) return [file, ...args]
  // `env` would take a file name with `=` for one more variable.
  const launcher = file.includes('=') ? ['nice', '-n', '0'] : []
  return ['/usr/bin/env', '--', ...fragile, ...launcher, file, ...args]
}

async function asForegroundJob(order: Order, onStart: OnStart): Promise<Ended> {
  // The scripts need two descriptors. If the command uses nearly all, it loses the highest.
  const channel = Math.min(firstFree(order.descriptors), MAX_SHELL_FD - 1)
  const spare = Math.min(firstFree([...order.descriptors, channel]), MAX_SHELL_FD)
  const stdio: (IOType | number)[] = [
    'inherit',
    'inherit',
    'inherit',
    ...extraStdio([...order.descriptors, channel]),
  ]
  stdio[channel] = 'pipe'
  const scripts = [jobScript(String(spare)), 'holdfast', leaderScript(String(channel)), 'holdfast']
  const child = spawn('/bin/sh', ['-c', ...scripts, ...throughShell(order)], { stdio, env: order.env })
  const [exitCode, report] = await Promise.all([
    exitOf(child),
    readReport(child.stdio[channel] as Duplex, onStart),
  ])
  const [code = '', by] = report.split(' ')
  // Ctrl-C reached the outer shell, not the command.
  if (exitCode === INTERRUPTED && code !== String(INTERRUPTED))
    return { code: INTERRUPTED, interrupted: true }
  // There is no report if the leader was killed together with the command.
  return { code: code === '' ? exitCode : Number(code), interrupted: by === 'INT' }
}

/** Acknowledges the line with the process ids, and resolves to the line with the exit code when the channel closes. */
function readReport(channel: Duplex, onStart: OnStart): Promise<string> {
  let text = ''
  let report = ''
  channel.on('data', (chunk: Buffer) => {
    const lines = (text + chunk.toString()).split('\n')
    text = lines.pop() ?? ''
    for (const line of lines) {
      const [, pid, group] = /^(\d+) (\d+)$/.exec(line) ?? []
      if (pid === undefined) report = line
      else {
        onStart({ pid: Number(pid), group: Number(group) })
        channel.write('\n')
      }
    }
  })
  // The job may be killed before it reads the answer.
  channel.on('error', () => undefined)
  return new Promise((resolve) =>
    channel.once('close', () => {
      resolve(report)
    }),
  )
}

async function exitOf(child: ChildProcess): Promise<number> {
  const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals | null]
  return code ?? (signal === null ? CODES.signal : codeOfSignal(signal))
}
