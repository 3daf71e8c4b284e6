/** Which cause a call reports when its attempts fail in different ways, and `waitTime` ends during the last. */
import { describe, expect, test } from 'vitest'
import { EngineError, type Delivery } from '../../../../src/engine/engine.ts'
import { connect, ManualClock, type Holdfast } from '../../../../src/index.ts'
import { engineOf } from '../../../contract/latency-environment.ts'

type Attempt = (delivery: Delivery) => Promise<never>

const refused =
  (reason: string): Attempt =>
  () =>
    Promise.reject(
      new EngineError(reason, { kind: 'unavailable', outcome: 'not-applied', cause: new Error(reason) }),
    )
const unanswered =
  (obstacle?: string, sends = 0): Attempt =>
  (delivery) => {
    Object.assign(delivery, { obstacle, sends })
    return new Promise(() => undefined)
  }

describe.each([
  { object: 'lock', make: (holdfast: Holdfast) => holdfast.lock('a') },
  { object: 'semaphore', make: (holdfast: Holdfast) => holdfast.semaphore('a', { permits: 1 }) },
])('the error of a $object', ({ make }) => {
  /** The last of the attempts repeats. */
  async function failureAfter(attempts: Attempt[], commandTimeout = 1_000): Promise<unknown> {
    const clock = new ManualClock()
    const holdfast = await connect('memory:', { clock, commandTimeout })
    Object.defineProperty(engineOf(holdfast), 'connected', { value: true })
    let count = 0
    engineOf(holdfast).execute = ({ op }, delivery) => {
      const attempt = op.endsWith('.acquire') && attempts[Math.min(count++, attempts.length - 1)]
      return (attempt || unanswered())(delivery)
    }
    const failure = make(holdfast)
      .acquire({ waitTime: 2_500 })
      .catch((error: unknown) => error)
    await clock.advance(3_000)
    return failure
  }

  test.each([0, 1])('names a refusal before a timeout with an obstacle (%i sends)', async (sends) => {
    const attempts = [refused('NOPERM'), unanswered('a silent replica', sends)]
    expect(await failureAfter(attempts, 5_000)).toMatchObject({
      message: expect.stringMatching(/a silent replica.*; before that: NOPERM/) as string,
      cause: { message: 'a silent replica' },
    })
  })

  test('names the latest cause before a timeout without one', async () => {
    expect(await failureAfter([refused('reset'), unanswered('a locked row'), unanswered()])).toMatchObject({
      message: expect.stringMatching(/before that: .*a locked row/) as string,
      cause: { message: 'a locked row' },
    })
  })

  test.each([
    { what: 'a refusal', attempt: refused },
    { what: 'an obstacle', attempt: unanswered },
  ])('names only $what that repeats', async ({ attempt }) => {
    expect(await failureAfter([refused('old'), attempt('new')])).toMatchObject({
      message: expect.not.stringContaining('before that') as string,
      cause: { message: 'new' },
    })
  })
})
