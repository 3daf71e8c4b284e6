/** What is said of an engine that takes commands and answers nothing. */
import { expect, it } from 'vitest'
import { UnavailableError } from '../../../src/errors.js'
import { silence, stage, watched, type Stage } from '../../support/staged-engine.js'

/** From now on commands are sent, and nothing is answered. */
function mute({ engine, clock }: Stage): void {
  engine.direction = (operation, run, delivery) => {
    delivery.lastSentAtMs = clock.now()
    return silence(operation, run, delivery)
  }
}

/** The message of a call without a time limit that gives up. */
async function complaint({ clock, lock }: Stage): Promise<string> {
  const call = watched(lock().acquire())
  await clock.advance(20_000)
  expect(call.error).toBeInstanceOf(UnavailableError)
  return (call.error as Error).message
}

it('after several commands without an answer the error says for how long', async () => {
  const scene = stage()
  Object.assign(scene.engine, { connected: true })
  const lease = await scene.lock('held').acquire()
  mute(scene)
  expect(await complaint(scene)).toMatch(/^Lock 'x': No answer in time: .*connected, but silent for 1\d s$/)
  // Whoever asks once hears of it, too.
  const once = watched(scene.lock().tryAcquire())
  await scene.clock.advance(3_000)
  expect(String(once.error)).toMatch(/connected, but silent for 23 s$/)
  void lease.release()
})

it('one answer ends the silence, and many commands at once count as one', async () => {
  const scene = stage()
  Object.assign(scene.engine, { connected: true })
  for (let round = 0; round < 2; round += 1) {
    mute(scene)
    const crowd = Array.from({ length: 10 }, (_, i) => watched(scene.lock(String(i)).tryAcquire()))
    await scene.clock.advance(3_000)
    for (const { error } of crowd) expect(String(error)).toMatch(/No answer in time$/)
    scene.engine.direction = (_operation, run) => run()
    await scene.lock('other').isLocked()
  }
})

it('a client that says it is away is not called connected', async () => {
  const scene = stage()
  Object.assign(scene.engine, { connected: false })
  mute(scene)
  expect(await complaint(scene)).toMatch(/No answer in time$/)
})
