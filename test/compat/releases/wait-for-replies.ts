/** Removes a race from the setup of the release's semaphore tests. */
import { join } from 'node:path'
import { beforeEach, vi } from 'vitest'
import { RedisEngine } from '../../../src/stores/redis/engine.js'
import { ensureRelease } from '../../../tools/test/release.mjs'

interface PeerSemaphore {
  delete: (this: PeerSemaphore) => Promise<boolean>
}

/**
 * Makes the imitation of Redisson delete a semaphore only after Holdfast's commands have been answered. A released
 * test takes the `wakeup` event for the end of an attempt, but it marks the start. If the deletion overtakes that
 * attempt, the waiter gets `NotInitialisedError`, in the releases as well.
 */
export function waitForRepliesBeforeDeletion(): void {
  beforeEach(async ({ task, onTestFinished }) => {
    if (task.name !== 'a waiter is woken by what Java releases, adds and sets') return
    const peer = (await import(join(ensureRelease(), 'test/peer/semaphore.ts'))) as {
      PeerSemaphore: { prototype: PeerSemaphore }
    }
    const { prototype } = peer.PeerSemaphore
    const original = prototype.delete
    const execute = vi.spyOn(RedisEngine.prototype, 'execute')
    prototype.delete = async function () {
      await Promise.allSettled(execute.mock.results.map(({ value }): unknown => value))
      return original.call(this)
    }
    onTestFinished(() => {
      prototype.delete = original
      execute.mockRestore()
    })
  })
}
