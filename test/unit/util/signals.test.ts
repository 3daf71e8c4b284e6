import { getEventListeners } from 'node:events'
import { expect, test } from 'vitest'
import { anySignal, listenForAbort } from '../../../src/util/signals.js'

test('a callback that stops listening, even twice, does not affect the others', () => {
  const controller = new AbortController()
  const called: number[] = []
  const [, stop] = [1, 2, 3].map((id) => listenForAbort(controller.signal, () => called.push(id)))
  stop?.()
  stop?.()
  expect(getEventListeners(controller.signal, 'abort')).toHaveLength(1)
  controller.abort()
  expect(called).toEqual([1, 3])
})

test('anySignal() follows a source that has already aborted, and leaves no listener on the others', () => {
  const { signal } = new AbortController()
  expect(anySignal([signal, AbortSignal.abort('first'), AbortSignal.abort('second')]).reason).toBe('first')
  expect(getEventListeners(signal, 'abort')).toEqual([])
})
