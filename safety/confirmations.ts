/** How many replicas had a grant when its caller got it, by what the worker was answered on its own links. */
import type { Finding } from './findings.js'
import type { Answer, Count, Hold, Story } from './story.js'

/**
 * A number: so many have confirmed it, and that is what the option asks for. `alone`: nobody was asked, and nobody had
 * to be, since the primary had said that no replica is in step. `short`: it should not have been granted.
 */
export type Confirmation = number | 'alone' | 'short'

/** A count is believed for a second after it was heard, and an answer that comes later than three is not heard any more. */
const BELIEVED_MS = 4_000

export function confirmationOf(story: Story, hold: Hold): Confirmation {
  if (story.terms.acks === undefined) return 'alone'
  const answer = answerTo(story, hold)
  const least = leastFor(story, hold)
  if (answer === undefined) return least === 0 ? 'alone' : 'short'
  // Several calls share a WAIT, which asks for as many as the most demanding of them.
  const { acks = 0 } = answer
  if (acks >= Math.max(1, least)) return acks
  // Asked for once more under the same owner, when it had turned out that there was nobody to wait for.
  return least === 0 && knowsOfNone(story, hold) ? 'alone' : 'short'
}

/** By the last word of at least one primary. */
function knowsOfNone(story: Story, hold: Hold): boolean {
  const last = new Map(countsOf(story, hold).map(({ way, inStep }) => [way, inStep]))
  return [...last.values()].includes(0)
}

/** The last one to its owner, or to one of its permits, that came before it was told. */
function answerTo({ answers }: Story, { owner, fields, grantedAt }: Hold): Answer | undefined {
  const all = answers.get(owner) ?? answers.get(fields[0] ?? '')
  return all?.filter(({ at }) => at <= grantedAt).at(-1)
}

/** Of several counts that the worker may have gone by it is the lowest. */
function leastFor(story: Story, hold: Hold): number {
  const { acks } = story.terms
  if (typeof acks === 'number') return acks
  const told = countsOf(story, hold)
  const recent = told.filter(({ at }) => at >= hold.attempt.invokedAt - BELIEVED_MS)
  // Where nobody answers, the last word stands.
  const least = Math.min(...(recent.length > 0 ? recent : told.slice(-1)).map(({ inStep }) => inStep))
  return acks === 'any' ? Math.min(1, least) : least
}

function countsOf({ counts }: Story, { process, grantedAt }: Hold): Count[] {
  return (counts.get(process.split('.')[0] ?? '') ?? []).filter(({ at }) => at <= grantedAt)
}

/** Who enters once more, or is handed a lock by another caller, has what was confirmed before. */
export function checkConfirmations(story: Story): Finding[] {
  const known = new Set<Hold['tenure']>()
  return story.holds.flatMap((hold) => {
    const isFirst = !known.has(hold.tenure) && hold.attempt.parent === undefined
    known.add(hold.tenure)
    if (!isFirst || confirmationOf(story, hold) !== 'short') return []
    const answer = answerTo(story, hold)
    if (answer === undefined && story.terms.redirects === true) return []
    const { call, lock, grantedAt: at } = hold
    const what = `call ${call} was granted it, although WAIT ${saidBy(answer)}`
    return [{ check: 'confirmed' as const, lock, at, what, calls: [call] }]
  })
}

function saidBy(answer: Answer | undefined): string {
  if (answer === undefined) return 'was not sent'
  const { asked, acks } = answer
  return acks === undefined
    ? 'was broken off'
    : `found ${String(acks)} replicas and was to find ${String(asked)}`
}
