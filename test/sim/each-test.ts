import { aroundEach, vi } from 'vitest'
import { simulate } from './core/simulation.ts'

/** A simulation detects by itself that it is stuck. Real time must not decide its result on a busy machine. */
export const REAL_TIMEOUT_MS = 300_000

/** Matches the full names of tests that are not simulated. valkey-glide does its I/O in native code. */
export const ON_REAL_TIME = /on real time|valkey-glide/

/**
 * Runs each test of the enclosing file or `describe` block in a simulation of its own, together with its `beforeEach`,
 * `afterEach` and `onTestFinished` hooks. `beforeAll` and `afterAll` stay on real time. The test's name is the seed, and
 * `HOLDFAST_SEED` varies it.
 */
export function simulateEachTest(): void {
  vi.setConfig({ testTimeout: REAL_TIMEOUT_MS, hookTimeout: REAL_TIMEOUT_MS })
  const variant = process.env['HOLDFAST_SEED'] ?? '1'
  aroundEach((runTest, { task }) => {
    if (ON_REAL_TIME.test(task.fullTestName)) return runTest()
    const seed = variant === 'random' ? String(Math.floor(Math.random() * 2 ** 32)) : variant
    if (variant === 'random') console.log(`replay this test with HOLDFAST_SEED=${seed}`)
    return simulate(`${seed} ${task.name}`, runTest)
  })
}
