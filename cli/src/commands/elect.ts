import { setTimeout as sleep } from 'node:timers/promises'
import { UnavailableError, type Leader, type Term } from 'holdfast'
import { connected, type Place } from '../connection.js'
import { CODES, Exit } from '../exit.js'
import { interruptible, unlessAborted } from '../interruptible.js'
import { say } from '../output/print.js'
import { quoted } from '../output/text.js'
import { nestedMessage } from '../running/nesting.js'
import { supervise, type Command, type Outcome } from '../running/supervise.js'
import { isHeldByParent } from './holders.js'
import { exitCodeOf, prepare, wasAskedToEnd, type HolderOptions, type Words } from './wrapped-command.js'

const RETRY_REFUSAL_MS = 1_000

/** Runs a command while this process leads, restarting it in each term, and returns the exit code. @throws Exit */
export async function elect(name: string, words: Words, options: Place & HolderOptions): Promise<number> {
  const { command, settings } = prepare(words, options)
  const outcome = await connected(options, settings, async (holdfast) => {
    if (
      await interruptible((signal) => unlessAborted(signal, isHeldByParent(holdfast, name, { fenced: true })))
    )
      throw new Exit(CODES.busy, nestedMessage(name))
    const leader = holdfast.leader(name)
    if (options.verbose === true) say(`Campaigning for ${quoted(name)}`)
    let last = await oneTerm(leader, command)
    while (last.lost && !wasAskedToEnd(last)) {
      say(`Lost leadership of ${quoted(name)}; campaigning again`)
      last = await nextTerm(leader, command)
    }
    return last
  })
  return exitCodeOf(name, outcome)
}

/** Campaigns, and runs the command for one term. Unlike `campaign`, `run` waits through outages but not refusals. */
function oneTerm(leader: Leader, command: Command): Promise<Outcome> {
  return interruptible((interrupted) => {
    const elected = new AbortController()
    const signal = AbortSignal.any([interrupted, elected.signal])
    const lead = async (term: Term): Promise<Outcome> => {
      // Keeps `run` from campaigning again after a loss, which is for `elect` to decide.
      elected.abort()
      interrupted.throwIfAborted()
      say(`Elected leader of ${quoted(leader.name)}, term ${String(term.token)}`)
      return supervise(term, command)
    }
    return new Promise((resolve, reject) => {
      leader.run({ signal }, (term) => lead(term).then(resolve, reject)).catch(reject)
    })
  })
}

/** A former leader also retries when the server refuses, since its permissions were once sufficient. */
async function nextTerm(leader: Leader, command: Command): Promise<Outcome> {
  for (;;) {
    try {
      return await oneTerm(leader, command)
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error
      await interruptible((signal) =>
        sleep(RETRY_REFUSAL_MS, undefined, { signal }).catch(() => {
          signal.throwIfAborted()
        }),
      )
    }
  }
}
