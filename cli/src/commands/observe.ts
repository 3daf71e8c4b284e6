import type { CurrentLeader } from 'holdfast'
import { connected } from '../connection.js'
import { interruptible } from '../interruptible.js'
import { who } from '../output/locks.js'
import { print } from '../output/print.js'
import { json, visible } from '../output/text.js'
import type { LookOptions } from './look.js'

/** Tells who leads, a line for each change, until Ctrl-C. */
export async function observe(name: string, options: LookOptions): Promise<void> {
  await connected(options, {}, (holdfast) =>
    interruptible(async (signal) => {
      for await (const leader of holdfast.leader(name).observe({ signal }))
        print(options.json === true ? json(leader ?? null) : inWords(leader))
    }),
  )
}

function inWords(leader: CurrentLeader | undefined): string {
  const time = new Date().toISOString()
  if (leader === undefined) return `${time}  nobody leads`
  return `${time}  ${visible(who(leader))} leads, term ${String(leader.token)}`
}
