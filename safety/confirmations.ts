/**
 * Determines how many replicas had acknowledged a grant when its caller received it, from the replies on the
 * worker's connections.
 */
import type { Finding } from './findings.js'
import type { Answer, Count, Hold, Story } from './story.js'

/**
 * The replication status of a grant. A number is how many replicas acknowledged it, when that satisfies `acks`.
 * `alone` means that no acknowledgement was required, because the primary had reported no replica in sync.
 * `short` means that too few acknowledged it, so it should not have been granted.
 */
export type Confirmation = number | 'alone' | 'short'

/** A worker caches a replica count for one second, and the reply that carries the count may take up to three. */
const BELIEVED_MS = 4_000

export function confirmationOf(story: Story, hold: Hold): Confirmation {
  if (story.terms.acks === undefined) return 'alone'
  const answer = answerTo(story, hold)
  const least = leastFor(story, hold)
  if (answer === undefined) return least === 0 ? 'alone' : 'short'
  // Several calls share one WAIT, which requests the highest count that any of them needs.
  const { acks = 0 } = answer
  if (acks >= Math.max(1, least)) return acks
  // The library retries under the same owner once it learns that there is no replica to wait for.
  return least === 0 && knowsOfNone(story, hold) ? 'alone' : 'short'
}

/** Whether the latest reply of at least one primary reported no replica in sync. */
function knowsOfNone(story: Story, hold: Hold): boolean {
  const last = new Map(countsOf(story, hold).map(({ way, inStep }) => [way, inStep]))
  return [...last.values()].includes(0)
}

/** Returns the last WAIT reply for the hold's owner or first permit that arrived before the grant. */
function answerTo({ answers }: Story, { owner, fields, grantedAt }: Hold): Answer | undefined {
  const all = answers.get(owner) ?? answers.get(fields[0] ?? '')
  return all?.filter(({ at }) => at <= grantedAt).at(-1)
}

/**
 * Returns the acknowledgements that the grant needed, using the lowest replica count that the worker may have
 * cached.
 */
function leastFor(story: Story, hold: Hold): number {
  const { acks } = story.terms
  if (typeof acks === 'number') return acks
  const told = countsOf(story, hold)
  const recent = told.filter(({ at }) => at >= hold.attempt.invokedAt - BELIEVED_MS)
  // If the primary has not replied recently, its last count still applies.
  const least = Math.min(...(recent.length > 0 ? recent : told.slice(-1)).map(({ inStep }) => inStep))
  return acks === 'any' ? Math.min(1, least) : least
}

function countsOf({ counts }: Story, { process, grantedAt }: Hold): Count[] {
  return (counts.get(process.split('.')[0] ?? '') ?? []).filter(({ at }) => at <= grantedAt)
}

/**
 * Reports grants with too few acknowledgements. Re-entries and local hand-overs rely on the owner's first
 * grant.
 */
export function checkConfirmations(story: Story): Finding[] {
  const known = new Set<Hold['tenure']>()
  return story.holds.flatMap((hold) => {
    const isFirst = !known.has(hold.tenure) && hold.attempt.parent === undefined
    known.add(hold.tenure)
    if (!isFirst || confirmationOf(story, hold) !== 'short') return []
    const answer = answerTo(story, hold)
    if (answer === undefined && story.terms.redirects === true) return []
    const { call, lock, grantedAt: at } = hold
    const what = `call ${call} was granted the lock although WAIT ${saidBy(answer)}`
    return [{ check: 'confirmed' as const, lock, at, what, calls: [call] }]
  })
}

function saidBy(answer: Answer | undefined): string {
  if (answer === undefined) return 'was not sent'
  const { asked, acks } = answer
  return acks === undefined
    ? 'failed with an error'
    : `was acknowledged by ${String(acks)} of ${String(asked)} replicas`
}
