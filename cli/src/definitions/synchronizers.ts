import type { Command } from 'commander'
import { addSimpleCommand, withHelp, withWait } from './simple-command.ts'
import { integerParser, parseSeconds } from './values.ts'

const SUCCESS_EXIT = { 0: 'success' }

/** Defines `latch` and its subcommands. */
export function addLatch(holdfast: Command): void {
  const latch = holdfast.command('latch').description('manage count-down latches')
  withHelp(latch, {
    example: 'latch set parts 3',
    exits: { ...SUCCESS_EXIT, 1: 'set: already set; wait: timed out; delete: no such latch' },
  })
  const setCommand = latch
    .command('set <name>')
    .description('create a latch with this count')
    .argument('<count>', '', integerParser(1))
    .option('--ttl <duration>', 'delete the latch after this long, e.g. 600 or 10m', parseSeconds)
  withHelp(setCommand, {
    example: 'latch set parts 3 --ttl 1h',
    exits: { ...SUCCESS_EXIT, 1: 'the latch is already set' },
  })
  setCommand.action(async (name: string, count: number) => {
    const { setLatch } = await import('../commands/latch.ts')
    await setLatch(name, count, setCommand.optsWithGlobals<Parameters<typeof setLatch>[2]>())
  })
  addSimpleCommand(latch, {
    usage: 'down <name>',
    description: 'count down by one and print the new count',
    example: 'latch down parts',
    exits: SUCCESS_EXIT,
    load: async () => (await import('../commands/latch.ts')).countDown,
  })
  withWait(
    addSimpleCommand(latch, {
      usage: 'wait <name>',
      description: 'wait until the count is zero',
      example: 'latch wait parts -w 5m',
      exits: { 0: 'the count is zero, or the latch does not exist', 1: '-w or the latch expired first' },
      load: async () => (await import('../commands/latch.ts')).waitForLatch,
    }),
  )
  addSimpleCommand(latch, {
    usage: 'show <name>',
    description: 'print the count',
    example: 'latch show parts',
    exits: SUCCESS_EXIT,
    load: async () => (await import('../commands/latch.ts')).showLatch,
  })
  addSimpleCommand(latch, {
    usage: 'delete <name>',
    description: 'delete a latch, which releases its waiters',
    example: 'latch delete parts',
    exits: { ...SUCCESS_EXIT, 1: 'the latch does not exist' },
    load: async () => (await import('../commands/latch.ts')).deleteLatch,
  })
}

/** Defines `semaphore` and its subcommands. */
export function addSemaphore(holdfast: Command): void {
  const semaphore = holdfast.command('semaphore').description('manage the semaphores that run --permits uses')
  const help = { example: 'semaphore set uploads 4', exits: SUCCESS_EXIT }
  withHelp(semaphore, help)
  addSimpleCommand(semaphore, {
    usage: 'show <name>',
    description: 'print the permits, and what decides their total',
    example: 'semaphore show uploads',
    exits: SUCCESS_EXIT,
    load: async () => (await import('../commands/semaphore.ts')).showSemaphore,
  })
  const setCommand = semaphore
    .command('set <name>')
    .description('override --permits; held permits stay valid')
    .argument('<permits>', '', integerParser(0))
  withHelp(setCommand, help).action(async (name: string, permits: number) => {
    const { setSemaphore } = await import('../commands/semaphore.ts')
    await setSemaphore(name, permits, setCommand.optsWithGlobals<Parameters<typeof setSemaphore>[2]>())
  })
  addSimpleCommand(semaphore, {
    usage: 'reset <name>',
    description: 'let the total follow --permits again',
    example: 'semaphore reset uploads',
    exits: SUCCESS_EXIT,
    load: async () => (await import('../commands/semaphore.ts')).resetSemaphore,
  })
}
