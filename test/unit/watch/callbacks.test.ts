/** Watch callbacks that close their own watch or never finish. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { Holdfast, type WatchCallback } from '../../../src/index.js'
import { eventually } from '../../support/eventually.js'

const interval = 20

it('a watch callback can await close() of its own watch', async () => {
  const holdfast = await Holdfast.connect('memory:watch-end')
  for (const under of [undefined, holdfast.lock('handler')]) {
    let closed = 0
    const watch = holdfast.watch('k', {
      interval,
      under,
      onChange: async () => {
        await sleep(1)
        await watch.close()
        closed += 1
      },
    })
    await watch.ready
    await holdfast.semaphore('k').add(1)
    await eventually(() => closed === 1, 'the callback ends')
    await watch.close()
  }
  expect(await holdfast.lock('handler').isLocked()).toBe(false)
  await holdfast.close()
})

it('a watch receives a change again when the previous watch never finished handling that change', async () => {
  const opened = await Promise.all([1, 2, 3, 4].map(() => Holdfast.connect('memory:watch-dead')))
  const [first, second, third, operator] = opened as [Holdfast, Holdfast, Holdfast, Holdfast]
  const watch = (holdfast: Holdfast, onChange: WatchCallback) =>
    holdfast.watch({ pattern: 'data:*' }, { under: holdfast.lock('handler'), interval, onChange })
  const before = watch(first, () => undefined)
  await before.ready
  await before.close()
  await operator.semaphore('data:1').trySet(3)
  const deliveries: string[] = []
  watch(second, ({ key }) => {
    deliveries.push(`second ${key}`)
    return new Promise(() => undefined)
  })
  await eventually(() => deliveries.length === 1, 'the second watch receives the change')
  await sleep(5 * interval)
  await operator.lock('handler').forceRelease()
  watch(third, ({ key }) => {
    deliveries.push(`third ${key}`)
  })
  await eventually(() => deliveries.length === 2, 'the third watch receives the change')
  expect(deliveries).toEqual(['second data:1', 'third data:1'])
  await Promise.all(opened.map((holdfast) => holdfast.close({ drain: 0 })))
})
