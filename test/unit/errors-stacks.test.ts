/** Node keeps ten frames of a stack: the caller's must be among them. */
import { expect, onTestFinished, test } from 'vitest'
import { Holdfast } from '../../src/index.js'

test.each(['SelfHeldError', 'UpgradeError'])('%s names the function that asked', async (name) => {
  await using holdfast = await Holdfast.connect('memory:')
  const { stackTraceLimit } = Error
  onTestFinished(() => {
    Error.stackTraceLimit = stackTraceLimit
  })
  Error.stackTraceLimit = 10
  const { read, write } = holdfast.readWriteLock('x')
  const [outer, inner] = name === 'UpgradeError' ? [read, write] : [holdfast.mutex('y'), holdfast.mutex('y')]
  async function asksAgain() {
    await inner.using(() => undefined)
  }
  const error: unknown = await outer.using(asksAgain).catch((thrown: unknown) => thrown)
  expect(error).toHaveProperty('name', name)
  expect(error).toHaveProperty('stack', expect.stringContaining('asksAgain'))
})
