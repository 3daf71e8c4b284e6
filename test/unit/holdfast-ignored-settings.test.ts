import { expect, it, vi } from 'vitest'
import { connect, createHoldfast, type HoldfastOptions } from '../../src/index.js'

it('leader, multiLock and countDownLatch warn once of a second argument that would make a difference', async () => {
  using emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue()
  await using holdfast = await connect('memory:', { defaults: { waitTime: 10 } })
  const call = (method: string, ...args: unknown[]): unknown =>
    Reflect.apply(Reflect.get(holdfast, method) as () => unknown, holdfast, args)
  const locks = [holdfast.lock('a')]
  call('leader', 'x', { fencingTokens: 'counter', waitTime: Infinity, signal: undefined })
  call('multiLock', locks, { waitTime: 10 })
  call('countDownLatch', 'x', 0)
  call('countDownLatch', 'x', 1, ['from Array.map', 'x'])
  expect(emitWarning).not.toHaveBeenCalled()

  for (let i = 0; i < 2; i++) {
    call('leader', 'x', { waitTime: 10 })
    call('multiLock', locks, { waitTime: 20 })
    call('countDownLatch', 'x', 3)
  }
  expect(emitWarning.mock.calls).toMatchObject(
    [/^leader.* to run/, /^multiLock.* to using/, /^countDownLatch.*trySetCount/].map((text): unknown[] => [
      expect.stringMatching(text),
      { code: 'HOLDFAST_IGNORED_OPTIONS' },
    ]),
  )
})

it.for<[string, HoldfastOptions]>([
  ['redis', { fencingTokens: 'clock' }],
  ['postgres', { fencingTokens: 'clock' }],
  ['postgres', { keyPrefix: 'app:' }],
  ['mysql', { fencingTokens: 'clock' }],
  ['mysql', { keyPrefix: 'app:' }],
])(
  'a %s address with the parameter %j warns, unless the option has that value',
  async ([scheme, options]) => {
    using emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const address = `${scheme}://127.0.0.1/0?${Object.entries(options).flat().join('=')}`
    await createHoldfast(address, options).close()
    expect(emitWarning).not.toHaveBeenCalled()
    await createHoldfast(address).close()
    expect(emitWarning.mock.calls).toMatchObject([
      [expect.stringContaining('is ignored'), { code: 'HOLDFAST_ADDRESS' }],
    ])
  },
)
