import { warn } from '../../diagnostics.ts'
import type { CallRuntime } from '../commands/call-runtime.ts'
import { findLiveLease, inheritedLeases, type InheritedLease, type PathStep } from '../hold/scope.ts'
import { sameLock } from '../targets/target.ts'

/** A round lasts at least this long, and until all reads that were held at its start have ended. */
const MIN_ROUND_MS = 5_000
/** Reads that are really nested never finish this many rounds, because an enclosing read outlasts them. */
const ROUNDS_UNTIL_WARNING = 4

/** Reads of one lock, each of which counted as nested in an earlier one. */
interface Chain {
  rounds: number
  roundStartedAtMs: number
  readsAtRoundStart: readonly InheritedLease[]
}

const chains = new WeakMap<InheritedLease, Chain>()
const warnedRuntimes = new WeakSet()

/**
 * Warns once if calls of `read.acquire()` keep counting as nested, and so pass waiting writers, long after the
 * outermost read has ended. That happens to message handlers that share their dispatcher's async context.
 */
export function warnOfChainedReads(runtime: Pick<CallRuntime, 'clock'>, read: PathStep): void {
  const { previous, target } = read
  const enclosingRead = warnedRuntimes.has(runtime) ? undefined : findLiveLease(previous, target, () => true)
  if (enclosingRead === undefined) return
  const nowMs = runtime.clock.now()
  const chain = chains.get(enclosingRead) ?? { rounds: 0, roundStartedAtMs: nowMs, readsAtRoundStart: [] }
  chains.set(read, chain)
  if (nowMs < chain.roundStartedAtMs + MIN_ROUND_MS) return
  if (chain.readsAtRoundStart.some(({ lease }) => lease?.live === true)) return
  chain.roundStartedAtMs = nowMs
  chain.readsAtRoundStart = [...inheritedLeases(previous)].filter((other) => sameLock(other.target, target))
  if (++chain.rounds < ROUNDS_UNTIL_WARNING) return
  warnedRuntimes.add(runtime)
  warn(
    'HOLDFAST_CHAINED_READS',
    `Calls of read.acquire() on '${target.displayName}' keep overlapping in one async context. They count as nested ` +
      'reads, so a writer gets no turn. In a message or event handler, use read.using()',
    target.displayName,
  )
}
