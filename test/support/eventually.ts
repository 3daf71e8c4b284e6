/** Waiting for a state, with a deadline that only says when to give up. */
import { setTimeout as sleep } from 'node:timers/promises'

const TIMEOUT_MS = 15_000
const POLL_INTERVAL_MS = 5

/** Polls until the condition holds. Rejects with the description after 15 s, or so long. */
export async function eventually(
  condition: () => boolean | Promise<boolean>,
  description: string,
  timeoutMs = TIMEOUT_MS,
): Promise<void> {
  const deadline = performance.now() + timeoutMs
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`never came true: ${description}`)
    await sleep(POLL_INTERVAL_MS)
  }
}
