/** Waits for a condition by polling. The timeout only bounds how long a failing test takes. */
import { setTimeout as sleep } from 'node:timers/promises'

const TIMEOUT_MS = 15_000
const POLL_INTERVAL_MS = 5
const SLOW_POLL_INTERVAL_MS = 50

/** Polls until the condition holds. Rejects with the description after the timeout, 15 s by default. */
export async function eventually(
  condition: () => boolean | Promise<boolean>,
  description: string,
  timeoutMs = TIMEOUT_MS,
): Promise<void> {
  const deadline = performance.now() + timeoutMs
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`timed out waiting for the condition: ${description}`)
    await sleep(POLL_INTERVAL_MS)
  }
}

/** Like {@link eventually}, for a condition that takes seconds and is costly to check, such as a healthy cluster. */
export function eventuallySlow(
  condition: () => Promise<boolean>,
  description: string,
  timeoutMs?: number,
): Promise<void> {
  return eventually(
    async () => (await condition()) || sleep(SLOW_POLL_INTERVAL_MS, false),
    description,
    timeoutMs,
  )
}
