// A benchmark job in which each process waits for many count-down latches. One of the processes also creates
// the latches and counts them down.
import { Redis } from 'ioredis'
import { Holdfast } from '../holdfast.mjs'
import { verify } from '../support/verify.mjs'

let holdfast
let pendingWaits = []
let openedCount = 0

/** @param {{ url: string }} input */
export function open({ url }) {
  holdfast ??= new Holdfast(new Redis(url))
}

/** @param {{ names: string[] }} input */
export async function set({ names }) {
  await Promise.all(names.map((name) => holdfast.countDownLatch(name).trySetCount(1)))
}

/** @param {{ names: string[] }} input */
export function wait({ names }) {
  openedCount = 0
  pendingWaits = names.map(async (name) => {
    await holdfast.countDownLatch(name).wait()
    openedCount += 1
  })
}

export function verifyWaiting() {
  verify(openedCount === 0, `all callers should wait for their latches, but ${openedCount} returned early`)
}

/** @param {{ names: string[] }} input */
export async function countDown({ names }) {
  for (const name of names) await holdfast.countDownLatch(name).countDown()
}

export async function finish() {
  await Promise.all(pendingWaits)
}
