import { expect, it, vi } from 'vitest'
import { connect, ManualClock } from '../../../../src/index.ts'

it.for([
  { reads: 'overlap for a minute', warnings: 1 },
  { reads: 'overlap in a short batch', stepMs: 100, warnings: 0 },
  { reads: 'leave a gap every 10 s', gapEvery: 10, warnings: 0 },
  { reads: 'are nested in a read that has outlived the outermost one', keepsRead: 8, warnings: 0 },
  { reads: 'are nested in read.using()', outerName: 'x', warnings: 0 },
  { reads: 'overlap inside another lock', outerName: 'y', warnings: 1 },
])(
  'gives $warnings warnings if reads $reads',
  async ({ stepMs = 1_000, gapEvery = 99, keepsRead, outerName, warnings }) => {
    using emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const clock = new ManualClock()
    const holdfast = await connect('memory:', { clock })
    const { read } = holdfast.readWriteLock('x')
    const overlapReads = async (): Promise<void> => {
      let previous = await read.acquire()
      for (let i = 1; i <= 60; i++) {
        await clock.advance(stepMs)
        if (i % gapEvery === 0) await previous.release()
        const next = await read.acquire()
        if (i !== keepsRead) await previous.release()
        previous = next
      }
    }
    await (outerName === undefined
      ? overlapReads()
      : holdfast.readWriteLock(outerName).read.using(overlapReads))
    expect(emitWarning.mock.calls.map(([, options]) => options)).toMatchObject(
      Array.from({ length: warnings }, () => ({ code: 'HOLDFAST_CHAINED_READS' })),
    )
    await holdfast.close({ drain: 0 })
  },
)
