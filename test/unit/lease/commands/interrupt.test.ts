import { expect, test } from 'vitest'
import { Interrupt } from '../../../../src/lease/commands/interrupt.ts'

const collectReasons = (interrupt: Interrupt) => {
  const received: unknown[] = []
  interrupt.listen((reason) => received.push(reason))
  return received
}

test('Interrupt calls a listener once, with the reason of the first interruption', () => {
  const interrupt = new Interrupt()
  const received = collectReasons(interrupt)
  expect(interrupt.fired).toBe(false)
  interrupt.fire('one')
  interrupt.fire('two')
  expect(received).toEqual(['one'])
  expect(interrupt).toMatchObject({ fired: true, reason: 'one' })
})

test('Interrupt immediately calls a listener that is added after the interruption', () => {
  const interrupt = new Interrupt()
  interrupt.fire(undefined)
  expect(collectReasons(interrupt)).toEqual([undefined])
  expect(interrupt.fired).toBe(true)
})

test('Interrupt calls listeners in order, and skips removed ones', () => {
  const interrupt = new Interrupt()
  const received: string[] = []
  const listeners = ['first', 'second', 'third', 'fourth'].map((name) => () => received.push(name))
  for (const listener of listeners) interrupt.listen(listener)
  for (const listener of [listeners[0], listeners[2]])
    if (listener !== undefined) interrupt.unlisten(listener)
  interrupt.fire('reason')
  expect(received).toEqual(['second', 'fourth'])
})
