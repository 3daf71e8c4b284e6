/** Callers of one process that stand in line for a lock. */
import { expect, it } from 'vitest'
import type { WakeHint, Subscription, Topic } from '../../../../src/engine/engine.js'
import { elsewhere, silence, stage, watched } from '../../../support/staged-engine.js'

it('somebody looks as often as any of them wants, when no message comes', async () => {
  const scene = stage()
  const { clock, engine, lock } = scene
  const subscribe = engine.subscribe.bind(engine)
  let deaf = false
  engine.subscribe = (topic: Topic, listener: (hint: WakeHint) => void): Subscription =>
    subscribe(topic, (hint) => {
      if (!deaf) listener(hint)
    })
  const held = await elsewhere(scene).acquire()
  const first = watched(lock().acquire())
  await clock.advance(1)
  const second = watched(lock().tryAcquire({ waitTime: 3_000, pollInterval: 100 }))
  await clock.advance(100)
  deaf = true
  await held.release()
  await clock.advance(200)
  await (first.value as { release(): Promise<unknown> } | undefined)?.release()
  await clock.advance(200)
  expect(second.value).toMatchObject({ held: true })
})

it('a silent server is tried for unavailableAfter, and one commandTimeout longer at most', async () => {
  for (let times = 0; times < 20; times++) {
    const { clock, engine, lock } = stage({ commandTimeout: 500, unavailableAfter: 10_000 })
    engine.direction = silence
    const call = watched(lock().acquire())
    await clock.advance(10_501)
    expect(call.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
  }
})
