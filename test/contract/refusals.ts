/** What every store promises while its server refuses an instance that it has served. */
import { expect } from 'vitest'
import type { Holdfast } from '../../src/index.ts'
import { eventually } from '../support/eventually.ts'
import { TrackedPromise } from './concurrency.ts'
import { collectWarnings } from './events.ts'

/** A refusal that a test can start and end. */
export interface Refusal {
  /** Makes the server refuse the instance, and drops its connections. */
  begin(): Promise<unknown>
  end(): Promise<unknown>
  /** What the server says. */
  readonly reason: RegExp
  /** Set unless the server refuses the login. */
  readonly isSilent?: boolean
}

/** Checks that a waiting call, a job and a standby outlast the refusal, and that a call which gives up names it. */
export async function expectToOutlast(holdfast: Holdfast, name: string, refusal: Refusal): Promise<void> {
  const warnings = collectWarnings(name)
  await refusal.begin()
  const calls = [
    holdfast.leader(name).run(() => 'led'),
    holdfast.lock(`${name}:lock`).using({ waitTime: 600_000 }, () => 'ran'),
    holdfast.once(`${name}:job`, { every: 3_600_000 }, () => 'ran'),
  ].map((call) => new TrackedPromise<unknown>(call))
  const hasty = holdfast.lock(`${name}:hasty`)
  const namesReason = (error: unknown): boolean => refusal.reason.test(String(error))
  await eventually(
    () => hasty.using({ waitTime: 1_200 }, () => false).catch(namesReason),
    'an error names the refusal',
  )
  if (refusal.isSilent !== true) await eventually(() => warnings.length > 0, 'the standby has warned')
  expect(calls.map(({ state }) => state)).toEqual(['pending', 'pending', 'pending'])

  await refusal.end()
  expect(await Promise.all(calls.map(({ promise }) => promise))).toMatchObject(['led', 'ran', { ran: true }])
  const warning = { code: 'HOLDFAST_LOGIN_REFUSED', message: expect.stringMatching(refusal.reason) as string }
  expect(warnings).toMatchObject(refusal.isSilent === true ? [] : [warning])
}

/** With these options, a job waits for longer than a busy machine can stretch the refusal. */
export const PATIENT = { unavailableAfter: 600_000, longWait: 0 }
