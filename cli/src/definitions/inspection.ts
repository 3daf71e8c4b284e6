import { Option, type Command } from 'commander'
import type { DoctorCommandOptions } from '../commands/doctor.ts'
import { addSimpleCommand, withWait } from './simple-command.ts'
import { parseSeconds } from './values.ts'

const INTERRUPTED_EXIT = { 130: 'stopped with Ctrl-C' }
const UNAVAILABLE_EXIT = { 69: 'the server is unavailable, or the name holds data that is not a lock' }

/** Defines the commands that inspect locks and servers. */
export function addInspection(holdfast: Command): void {
  addListCommands(holdfast)
  addLockCommands(holdfast)
  addSimpleCommand(holdfast, {
    usage: 'jobs [pattern]',
    description: 'list scheduled jobs with their last run, or reset one',
    example: 'jobs report --max-age 26h',
    exits: {
      0: 'success',
      1: 'a last success is older than --max-age, or that flag or --reset found no job',
    },
    load: async () => (await import('../commands/jobs.ts')).jobs,
  })
    .option('--max-age <duration>', 'fail unless each job has succeeded within this time', parseSeconds)
    .addOption(
      new Option('--reset', 'forget the job with this exact name, so that its tick runs again').conflicts(
        'maxAge',
      ),
    )
  addSimpleCommand(holdfast, {
    usage: 'doctor',
    description: 'check the server configuration',
    example: 'doctor --objects lock,mutex',
    exits: { 0: 'no errors or warnings', 1: 'at least one error or warning' },
    load: async () => {
      const { doctor } = await import('../commands/doctor.ts')
      return (_: undefined, options: DoctorCommandOptions) => doctor(options)
    },
  })
    .option('--objects <kinds>', 'run only the checks for these kinds, e.g. lock,mutex', (kinds) =>
      kinds.split(','),
    )
    .option('--name <text>', 'name prefix for probe keys; must match your ACL')
}

function addListCommands(holdfast: Command): void {
  addSimpleCommand(holdfast, {
    usage: 'ls [pattern]',
    description: 'list held locks, optionally matching a glob',
    example: "ls 'lock:orders:*'",
    exits: { 0: 'success, even if no lock is held' },
    load: async () => (await import('../commands/inspect.ts')).list,
  })
  addSimpleCommand(holdfast, {
    usage: 'top [pattern]',
    description: 'show a live table of held locks; q quits',
    example: "top 'lock:orders:*' -d 5",
    exits: { 0: 'stopped with the q key', ...INTERRUPTED_EXIT },
    load: async () => (await import('../commands/top.ts')).top,
  }).option('-d, --interval <duration>', 'refresh interval, e.g. 2 or 500ms', parseSeconds, 1)
}

function addLockCommands(holdfast: Command): void {
  addSimpleCommand(holdfast, {
    usage: 'show <name>',
    description: "show a lock's holders and waiters",
    example: 'show lock:orders:42',
    exits: { 0: 'the lock is held', 1: 'the lock is free', ...UNAVAILABLE_EXIT },
    load: async () => (await import('../commands/inspect.ts')).show,
  })
  withWait(
    addSimpleCommand(holdfast, {
      usage: 'wait <name>',
      description: 'wait until a lock is free, without taking it',
      example: 'wait migrate -w 5m',
      exits: { 0: 'the lock is free', 1: 'the lock was still held when -w expired', ...UNAVAILABLE_EXIT },
      load: async () => (await import('../commands/wait.ts')).waitUntilFree,
    }),
  )
  addSimpleCommand(holdfast, {
    usage: 'free <name>',
    description: 'force the release of a lock',
    example: 'free lock:orders:42',
    exits: {
      0: 'the lock was released',
      1: 'the lock is not held, you declined, or the holder changed',
      ...UNAVAILABLE_EXIT,
    },
    load: async () => (await import('../commands/free.ts')).free,
  })
    .option('-y, --yes', 'do not ask for confirmation')
    .option('--permit <id>', 'free only this permit of a semaphore; show prints the ids')
  addSimpleCommand(holdfast, {
    usage: 'observe <name>',
    description: 'print the current leader and each change',
    example: 'observe scheduler',
    exits: { ...UNAVAILABLE_EXIT, ...INTERRUPTED_EXIT },
    load: async () => (await import('../commands/observe.ts')).observe,
  })
}
