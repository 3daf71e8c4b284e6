/** Removes a race from the setup of the release's contract tests. */
import { join } from 'node:path'
import { afterAll, beforeAll, vi } from 'vitest'
import { RedisEngine } from '../../../src/stores/redis/engine.js'
import { ensureRelease } from '../../../tools/test/release.mjs'

interface World {
  operations(): Promise<number>
  pass(ms: number): Promise<void>
}

/**
 * Makes the release's `world.operations()` and `world.pass()` wait until no subscription is pending and no more
 * commands arrive. Its tests give a waiter 20 to 30 ms to subscribe and retry, and then assume that it is idle.
 */
export function waitForSubscriptions(): void {
  beforeAll(async () => {
    const { Stage } = (await import(join(ensureRelease(), 'test/contract/world.ts'))) as {
      Stage: { prototype: { readonly world: World } }
    }
    const pending: Promise<boolean>[] = []
    const subscribe = Reflect.get<RedisEngine, 'subscribe'>(RedisEngine.prototype, 'subscribe')
    vi.spyOn(RedisEngine.prototype, 'subscribe').mockImplementation(function (this: RedisEngine, ...args) {
      const subscription = subscribe.apply(this, args)
      pending.push(subscription.live)
      return subscription
    })
    const original = Object.getOwnPropertyDescriptors(Stage.prototype).world
    vi.spyOn(Stage.prototype, 'world', 'get').mockImplementation(function (this: object) {
      const world = original.get?.call(this) as World
      const operations = async (): Promise<number> => {
        await Promise.all(pending.splice(0))
        const count = await world.operations()
        return pending.length === 0 ? count : operations()
      }
      const pass = async (ms: number): Promise<void> => {
        await world.pass(ms)
        if (pending.length > 0) await operations()
      }
      return { ...world, operations, pass }
    })
  })
  afterAll(() => {
    vi.restoreAllMocks()
  })
}
