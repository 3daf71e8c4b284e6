/** The fields that events have in common, for tests that compare whole events. */
import { expect } from 'vitest'

const aString = expect.any(String) as string
const aNumber = expect.any(Number) as number

/** The fields of every event about an object. */
export const objectFields = (lock: string) => ({ lock, type: aString, engine: aString })

/** The fields of every event about a call. */
export const callFields = (lock: string) => ({ ...objectFields(lock), call: { id: aNumber } })

/** A `holdfast:lost` event for a stolen lock. */
export const stolenEvent = (lock: string, owner: string) => ({
  ...objectFields(lock),
  owner,
  reason: 'stolen',
  held: aNumber,
})

/** A `holdfast:wakeup` event. It has no `call` if one poll serves all waiters. */
export const wakeupEvent = (lock: string, cause: string) => ({
  ...objectFields(lock),
  cause,
  call: expect.toBeOneOf([undefined, { id: aNumber }]) as unknown,
})
