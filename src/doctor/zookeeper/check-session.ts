/** Checks how long the servers keep a silent client's session. */
import type { EnsembleSession } from '../../engine/facts.js'
import type { Find, Finding } from '../finding.js'

/**
 * Servers report client activity to the leader every half tick, so a shorter session may free a lock too
 * early.
 */
const FEWEST_TICKS = 2

/** Checks the session timeout. `tickMs` is undefined if the servers do not report it. */
export function judgeSession(
  { requestedTimeoutMs: wantedMs, negotiatedTimeoutMs: givenMs }: EnsembleSession,
  tickMs: number | undefined,
  find: Find,
): readonly Finding[] {
  return [
    ...(givenMs < wantedMs ? [cut(wantedMs, givenMs, find)] : []),
    ...(tickMs !== undefined && givenMs < tickMs * FEWEST_TICKS ? [short(givenMs, tickMs, find)] : []),
  ]
}

function cut(wantedMs: number, givenMs: number, find: Find): Finding {
  return find('warning', 'session-cut', {
    what: `lockWatchdogTimeout is ${String(wantedMs)} ms, but the servers limit the session timeout to ${String(givenMs)} ms.`,
    consequence: `a process that is paused or disconnected for ${String(Math.floor((givenMs * 2) / 3))} ms loses all its locks.`,
    remedy:
      'raise maxSessionTimeout on the servers (20 ticks, if it is not set), or lower lockWatchdogTimeout to their limit.',
  })
}

function short(givenMs: number, tickMs: number, find: Find): Finding {
  return find('error', 'session-short', {
    what: `A session lasts ${String(givenMs)} ms, which is less than two ticks of ${String(tickMs)} ms.`,
    consequence:
      'the leader may end a session that a server still answers: a second holder enters while the first still works.',
    remedy: 'leave out minSessionTimeout on the servers, and raise lockWatchdogTimeout.',
  })
}
