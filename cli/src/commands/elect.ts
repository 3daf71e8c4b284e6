import { setTimeout as sleep } from 'node:timers/promises'
import { UnavailableError, type Leader, type Term } from 'holdfast'
import { withConnection, type StoreOptions } from '../connection.ts'
import { EXIT_CODES } from '../exit.ts'
import { interruptible, unlessAborted } from '../interruptible.ts'
import { log } from '../output/print.ts'
import { quoted } from '../output/text.ts'
import { reportDelays } from '../output/warnings.ts'
import { ParentWatch } from '../running/nesting.ts'
import {
  supervise,
  wasAskedToEnd,
  type SupervisedCommand,
  type CommandOutcome,
} from '../running/supervise.ts'
import { isHeldByOwners } from './holders.ts'
import { exitCodeOf, prepareCommand, type HolderOptions, type CommandArgv } from './wrapped-command.ts'

const REFUSAL_RETRY_DELAY_MS = 1_000
/** The default of the library's `longWait`, after which it reports the failures that it retries itself. */
const REPORT_REFUSAL_AFTER_MS = 30_000

/**
 * Campaigns for leadership and runs a command while this process is the leader. If leadership is lost and
 * regained, the command is started again. Returns the exit code.
 * @throws Exit
 */
export async function elect(
  name: string,
  argv: CommandArgv,
  options: StoreOptions & HolderOptions,
): Promise<number> {
  const { command, settings } = prepareCommand(argv, options)
  const outcome = await withConnection(options, settings, async (holdfast) => {
    reportDelays()
    const kind = { fenced: true } as const
    const parents = new ParentWatch(
      name,
      (owners) => isHeldByOwners(holdfast, name, { kind, owners }),
      EXIT_CODES.busy,
    )
    await interruptible((signal) => unlessAborted(signal, parents.check()))
    const leader = holdfast.leader(name)
    if (options.verbose === true) log(`Campaigning for ${quoted(name)}`)
    let lastOutcome = await runTerm(leader, command, parents)
    while (lastOutcome.lost && !wasAskedToEnd(lastOutcome)) {
      log(`Lost leadership of ${quoted(name)}; campaigning again`)
      lastOutcome = await runNextTerm(leader, command)
    }
    return lastOutcome
  })
  return exitCodeOf(name, outcome)
}

/**
 * Campaigns for leadership, then runs the command for one term. The campaign continues after a server outage,
 * but the promise rejects if the server refuses the request.
 */
function runTerm(leader: Leader, command: SupervisedCommand, parents?: ParentWatch): Promise<CommandOutcome> {
  return interruptible((interruptSignal) => {
    const campaignController = new AbortController()
    const signal = AbortSignal.any([
      interruptSignal,
      campaignController.signal,
      ...(parents ? [parents.start()] : []),
    ])
    const runAsLeader = async (term: Term): Promise<CommandOutcome> => {
      // Abort the campaign now that it is won. Otherwise, `leader.run` would campaign again by itself after
      // losing leadership, and that decision belongs to the `elect` function.
      campaignController.abort()
      parents?.stop()
      interruptSignal.throwIfAborted()
      log(`Elected leader of ${quoted(leader.name)}, term ${String(term.token)}`)
      return supervise(term, command)
    }
    return new Promise((resolve, reject) => {
      leader.run({ signal }, (term) => runAsLeader(term).then(resolve, reject)).catch(reject)
    })
  })
}

/**
 * Campaigns for another leadership term, and runs the command. Unlike `runTerm`, this retries if the server
 * refuses the request. The first term showed that the credentials work, so a refusal is probably temporary.
 */
async function runNextTerm(leader: Leader, command: SupervisedCommand): Promise<CommandOutcome> {
  let reportAtMs: number | undefined
  for (;;) {
    try {
      return await runTerm(leader, command)
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error
      reportAtMs ??= performance.now() + REPORT_REFUSAL_AFTER_MS
      if (performance.now() >= reportAtMs) {
        log(`Still trying: the store refuses the campaign. The last error was: ${error.message}`)
        reportAtMs = Infinity
      }
      await interruptible((signal) =>
        sleep(REFUSAL_RETRY_DELAY_MS, undefined, { signal }).catch(() => {
          signal.throwIfAborted()
        }),
      )
    }
  }
}
