import type { Command } from 'commander'
import { add, withWait } from './simple-command.js'
import { between, seconds } from './values.js'

/** Defines `latch` and its subcommands. */
export function addLatch(holdfast: Command): void {
  const latch = holdfast.command('latch').description('count down, and wait for zero')
  const set = latch
    .command('set <name>')
    .description('set how often it has to be counted down')
    .argument('<count>', '', between(1))
    .option('--ttl <seconds>', 'forget it after this time', seconds)
  set.action(async (name: string, count: number) => {
    const { setLatch } = await import('../commands/latch.js')
    await setLatch(name, count, set.optsWithGlobals<Parameters<typeof setLatch>[2]>())
  })
  add(latch, {
    usage: 'down <name>',
    description: 'count down by one',
    load: async () => (await import('../commands/latch.js')).countDown,
  })
  withWait(
    add(latch, {
      usage: 'wait <name>',
      description: 'wait until it is open',
      load: async () => (await import('../commands/latch.js')).waitForLatch,
    }),
  )
  add(latch, {
    usage: 'show <name>',
    description: 'tell what is left',
    load: async () => (await import('../commands/latch.js')).showLatch,
  })
  add(latch, {
    usage: 'delete <name>',
    description: 'remove it, and let everybody go',
    load: async () => (await import('../commands/latch.js')).deleteLatch,
  })
}

/** Defines `semaphore` and its subcommands. */
export function addSemaphore(holdfast: Command): void {
  const semaphore = holdfast.command('semaphore').description('the permits of run --permits')
  add(semaphore, {
    usage: 'show <name>',
    description: 'tell how many there are',
    load: async () => (await import('../commands/semaphore.js')).showSemaphore,
  })
  const set = semaphore
    .command('set <name>')
    .description('set how many there are in all')
    .argument('<permits>', '', between(0))
  set.action(async (name: string, permits: number) => {
    const { setSemaphore } = await import('../commands/semaphore.js')
    await setSemaphore(name, permits, set.optsWithGlobals<Parameters<typeof setSemaphore>[2]>())
  })
}
