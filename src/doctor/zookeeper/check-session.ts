/** Checks the session timeout, which is how long the servers keep the session of an unresponsive client. */
import type { EnsembleSession } from '../../engine/facts.ts'
import type { FindingFactory, Finding } from '../finding.ts'

/**
 * The shortest safe session timeout, in ticks. Servers report client activity to the leader only every half
 * tick, so a shorter session may expire while its client is still active.
 */
const MIN_SESSION_TICKS = 2

/** Checks the session timeout. `tickMs` is undefined if the servers do not report it. */
export function checkSessionTimeout(
  { requestedTimeoutMs: requestedMs, negotiatedTimeoutMs: negotiatedMs }: EnsembleSession,
  tickMs: number | undefined,
  finding: FindingFactory,
): readonly Finding[] {
  return [
    ...(negotiatedMs < requestedMs ? [timeoutCappedFinding(requestedMs, negotiatedMs, finding)] : []),
    ...(tickMs !== undefined && negotiatedMs < tickMs * MIN_SESSION_TICKS
      ? [timeoutTooShortFinding(negotiatedMs, tickMs, finding)]
      : []),
  ]
}

function timeoutCappedFinding(requestedMs: number, negotiatedMs: number, finding: FindingFactory): Finding {
  return finding('warning', 'session-cut', {
    what: `lockWatchdogTimeout is ${String(requestedMs)} ms, but the servers limit the session timeout to ${String(negotiatedMs)} ms.`,
    consequence: `a process that is paused or disconnected for ${String(Math.floor((negotiatedMs * 2) / 3))} ms loses all its locks.`,
    remedy:
      'raise maxSessionTimeout on the servers (the default is 20 ticks), or lower lockWatchdogTimeout to that value.',
  })
}

function timeoutTooShortFinding(negotiatedMs: number, tickMs: number, finding: FindingFactory): Finding {
  return finding('error', 'session-short', {
    what: `The session timeout is ${String(negotiatedMs)} ms, which is less than two ticks of ${String(tickMs)} ms.`,
    consequence:
      'the leader may expire a session that is still active on another server, so a second process can acquire a lock that is still held.',
    remedy: 'remove minSessionTimeout from the servers, and raise lockWatchdogTimeout.',
  })
}
