/** Names come from users, too: in messages they stay text, whatever prints these. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { expect, it, onTestFinished } from 'vitest'
import {
  Holdfast,
  ManualClock,
  StaleTokenError,
  UnavailableError,
  WaitTimeoutError,
  WrongTypeError,
  type DiagnosisEvent,
} from '../../src/index.js'
import { Callbacks } from '../../src/watch/callbacks.js'
import { eventLoopTurns } from '../contract/concurrency.js'

const NAME = 'a$&\x1b[2J\nb'
const CLEAN = 'a$&?[2J?b'
const FOREIGN = 'first\n  second \x1b[31mred'

function diagnoses(): DiagnosisEvent[] {
  const told: DiagnosisEvent[] = []
  const hear = (message: unknown): void => void told.push(message as DiagnosisEvent)
  subscribe('holdfast:diagnosis', hear)
  onTestFinished(() => void unsubscribe('holdfast:diagnosis', hear))
  return told
}

function warnings(): string[] {
  const told: string[] = []
  const hear = ({ message }: Error): void => void told.push(message)
  process.on('warning', hear)
  onTestFinished(() => void process.off('warning', hear))
  return told
}

it('in errors, which keep the name itself and the words of others', () => {
  const error = new WaitTimeoutError(NAME, 100, undefined)
  expect(error).toMatchObject({ lock: NAME, message: `Lock '${CLEAN}' is still held after waiting 100 ms` })
  expect(error.stack).not.toContain(NAME)
  const why = { outcome: 'unknown' } as const
  expect(new UnavailableError(`Lock '${NAME}': ${FOREIGN}`, NAME, why).message).toBe(
    `Lock '${CLEAN}': ${FOREIGN}`,
  )
  expect(new UnavailableError(FOREIGN, '', why).message).toBe(FOREIGN)
  expect(new WrongTypeError('other', NAME, 'a lock').message).toContain(`Key '${CLEAN}' does`)
  expect(new StaleTokenError(NAME, 1, 2).message).toContain(`'${CLEAN}' has seen 2`)
})

it('in warnings and diagnoses, whose field has the name itself', async () => {
  const [events, texts, clock] = [diagnoses(), warnings(), new ManualClock()]
  const holdfast = await Holdfast.connect('memory:', { clock, longWait: 500 })
  onTestFinished(() => holdfast.close({ drain: 0 }))
  await holdfast.lock(NAME).acquire({ leaseTime: 5_000 })
  const waiting = holdfast.lock(NAME).tryAcquire({ waitTime: 2_000 })
  await clock.advance(2_000)
  expect(await waiting).toBeNull()
  await clock.advance(5_000)
  await eventLoopTurns()
  const long = expect.stringContaining(`Waiting for lock '${CLEAN}'`) as string
  expect(events).toContainEqual({ lock: NAME, kind: 'long-wait', message: long })
  expect(texts).toContainEqual(long)
  expect(texts).toContainEqual(expect.stringContaining(`The lease of '${CLEAN}' was lost`))
})

it('beside what a callback says of its failure, which is left as it is', async () => {
  const [events, texts] = [diagnoses(), warnings()]
  const change = { key: NAME, event: 'change' } as Parameters<Callbacks['report']>[1]
  new Callbacks("pattern '*'", 1).report(new Error(FOREIGN), change)
  await eventLoopTurns()
  const message = `The watch of pattern '*': a callback for '${CLEAN}' failed: ${FOREIGN}`
  expect(events.map((event) => event.message)).toEqual([message])
  expect(texts).toEqual([message])
})
