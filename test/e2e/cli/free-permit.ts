import { expect } from 'vitest'
import { connect } from '../../../src/index.ts'
import { holdfast } from './shell.ts'

/** Frees one of two permits by the id that `show` prints, and checks that the other is still held. */
export async function expectOnePermitFreed(url: string): Promise<void> {
  await using holder = await connect(url)
  const seats = holder.permitSemaphore('one-of-two', { permits: 2 })
  await using stuck = await seats.acquire()
  await using healthy = await seats.acquire()
  expect((await holdfast(url, 'show', seats.name)).out).toContain(stuck.owner)
  const free = () => holdfast(url, 'free', seats.name, '--permit', stuck.owner, '--yes')
  expect(await free()).toMatchObject({ code: 0 })
  expect(await free()).toMatchObject({ code: 1 })
  expect([await seats.available(), await stuck.release(), await healthy.release()]).toEqual([
    1,
    'stolen',
    'released',
  ])
}
