import { expect, test } from 'vitest'
import { Interrupt } from '../../../../src/lease/commands/interrupt.js'

const listening = (interrupt: Interrupt) => {
  const heard: unknown[] = []
  interrupt.listen((reason) => heard.push(reason))
  return heard
}

test('tells its listener once, the first reason only', () => {
  const interrupt = new Interrupt()
  const heard = listening(interrupt)
  expect(interrupt.fired).toBe(false)
  interrupt.fire('one')
  interrupt.fire('two')
  expect(heard).toEqual(['one'])
  expect(interrupt).toMatchObject({ fired: true, reason: 'one' })
})

test('a listener that comes too late is told at once', () => {
  const interrupt = new Interrupt()
  interrupt.fire(undefined)
  expect(listening(interrupt)).toEqual([undefined])
  expect(interrupt.fired).toBe(true)
})

test('all listeners are told, in their order, but none that was taken away', () => {
  const interrupt = new Interrupt()
  const heard: string[] = []
  const listeners = ['first', 'second', 'third', 'fourth'].map((name) => () => heard.push(name))
  for (const listener of listeners) interrupt.listen(listener)
  for (const listener of [listeners[0], listeners[2]])
    if (listener !== undefined) interrupt.unlisten(listener)
  interrupt.fire('reason')
  expect(heard).toEqual(['second', 'fourth'])
})
