import type { Command } from 'commander'
import type { ExaminationOptions } from '../commands/doctor.js'
import { add, withWait } from './simple-command.js'
import { seconds } from './values.js'

/** Defines the commands that inspect locks and servers. */
export function addInspection(holdfast: Command): void {
  add(holdfast, {
    usage: 'observe <name>',
    description: 'tell who leads, and each change',
    load: async () => (await import('../commands/observe.js')).observe,
  })
  add(holdfast, {
    usage: 'ls [pattern]',
    description: 'list what is held',
    load: async () => (await import('../commands/look.js')).list,
  })
  add(holdfast, {
    usage: 'show <name>',
    description: 'show who holds a lock, and who waits for it',
    load: async () => (await import('../commands/look.js')).show,
  })
  add(holdfast, {
    usage: 'top [pattern]',
    description: 'a live table of what is held',
    load: async () => (await import('../commands/top.js')).top,
  }).option('-d, --interval <seconds>', 'how long between two looks', seconds, 1)
  withWait(
    add(holdfast, {
      usage: 'wait <name>',
      description: 'wait until nobody holds a lock',
      load: async () => (await import('../commands/wait.js')).waitFor,
    }),
  )
  add(holdfast, {
    usage: 'free <name>',
    description: 'take a lock away from whoever holds it',
    load: async () => (await import('../commands/free.js')).free,
  }).option('-y, --yes', 'do not ask')
  add(holdfast, {
    usage: 'doctor',
    description: 'examine the servers, and say what to mend',
    load: async () => {
      const { doctor } = await import('../commands/doctor.js')
      return (_: undefined, options: ExaminationOptions) => doctor(options)
    },
  })
    .option('--objects <kinds>', 'only what these need, e.g. lock,mutex', (kinds) => kinds.split(','))
    .option('--name <text>', 'with what names begin that the rules of the user allow')
}
