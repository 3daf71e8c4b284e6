import { setTimeout as sleep } from 'node:timers/promises'
import { UnavailableError, type Holdfast, type Leader } from 'holdfast'
import { connected, nameOf, type Place } from '../connection.js'
import { ENDS, interruptible } from '../interruptible.js'
import { note, say } from '../output/print.js'
import { supervise, type Outcome } from '../running/supervise.js'
import { leaseTimes, type LeaseChoice } from './lock-options.js'
import { told, type Words } from './run.js'

/** A server that refuses does so at once. */
const PAUSE_MS = 1_000

/** Runs a command as long as this machine leads, and again whenever it does; gives what is to be told to the shell. */
export async function elect(
  name: string,
  [file, ...args]: Words,
  options: Place & LeaseChoice,
): Promise<number> {
  const { leaseMs, graceMs } = leaseTimes(options)
  const settings = { lockWatchdogTimeout: leaseMs, identity: { name: nameOf(file) } }
  const outcome = await connected(options, settings, async (holdfast: Holdfast) => {
    const leader = holdfast.leader(name)
    for (let led = false; ; led = true) {
      const done = await term(leader, { again: led }, (held) => supervise(held, { file, args, graceMs }))
      if (!done.lost || done.interrupted || ENDS.some((signal) => done.passedOn.has(signal))) return done
      say(`'${name}' is led by others, or by nobody known: campaigning again`)
    }
  })
  return told(name, outcome)
}

/** One term, from the campaign on. Who has led before goes on through outages. */
async function term(
  leader: Leader,
  { again }: { readonly again: boolean },
  work: (held: Awaited<ReturnType<Leader['campaign']>>) => Promise<Outcome>,
): Promise<Outcome> {
  for (;;) {
    try {
      return await interruptible(async (signal) => {
        const held = await leader.campaign({ signal })
        signal.throwIfAborted()
        note(`Leading '${leader.name}', term ${String(held.token)}`)
        return work(held)
      })
    } catch (error) {
      if (!again || !(error instanceof UnavailableError)) throw error
      await interruptible((signal) =>
        sleep(PAUSE_MS, undefined, { signal }).catch(() => {
          signal.throwIfAborted()
        }),
      )
    }
  }
}
