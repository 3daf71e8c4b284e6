/** A lock that is handed on at every possible moment of the next caller's way: it always has somebody, or is free. */
import { expect, test } from 'vitest'
import { Holdfast, ManualClock, type AcquireOptions } from '../../../../src/index.js'

/** So many turns of the promise queue cover the way from the call to its sleep, with some to spare. */
const MOMENTS = 60
/** Less than any waiter's own look. */
const SOON_MS = 3

interface Takes {
  acquire(options?: AcquireOptions): Promise<{ release(): Promise<unknown> }>
  isLocked(): Promise<boolean>
}

const KINDS: Readonly<Record<string, (holdfast: Holdfast) => Takes>> = {
  lock: (holdfast) => holdfast.lock('a'),
  'spin lock': (holdfast) => holdfast.spinLock('a'),
  mutex: (holdfast) => holdfast.mutex('a'),
  'fenced lock': (holdfast) => holdfast.fencedLock('a'),
  'fair lock': (holdfast) => holdfast.fairLock('a'),
  'write lock': (holdfast) => holdfast.readWriteLock('a').write,
}

async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await null
}

test.each(Object.keys(KINDS))(
  'a %s that is released while the next one comes goes to it at once',
  async (kind) => {
    const late: number[] = []
    for (let moment = 0; moment < MOMENTS; moment++) {
      const clock = new ManualClock()
      await using holdfast = await Holdfast.connect('memory:', { clock })
      const lock = KINDS[kind]?.(holdfast)
      const first = await lock?.acquire()
      let entered = false as boolean
      const next = lock?.acquire().then((lease) => {
        entered = true
        return lease.release()
      })
      await turns(moment)
      void first?.release()
      await clock.advance(kind === 'spin lock' ? 100 : SOON_MS)
      if (!entered) late.push(moment)
      await clock.advance(60_000)
      await next
    }
    expect(late).toEqual([])
  },
)

const ENDS: Readonly<Record<string, (abort: AbortController, clock: ManualClock) => unknown>> = {
  'is aborted': (abort) => {
    abort.abort()
  },
  'has waited long enough': (_, clock) => {
    clock.block(1_000)
  },
}

test.each(Object.keys(KINDS).flatMap((kind) => Object.keys(ENDS).map((end) => [kind, end] as const)))(
  'a %s that is released while the next one %s is held by nobody afterwards',
  async (kind, end) => {
    const orphaned: string[] = []
    for (let before = 0; before < MOMENTS; before++)
      for (const between of [0, 1, 2, 5]) {
        const clock = new ManualClock()
        await using holdfast = await Holdfast.connect('memory:', { clock })
        const lock = KINDS[kind]?.(holdfast)
        const first = await lock?.acquire()
        const abort = new AbortController()
        const next = lock?.acquire({ signal: abort.signal, waitTime: 1_000 }).then(
          (lease) => lease.release(),
          () => undefined,
        )
        await turns(before)
        void first?.release()
        await turns(between)
        ENDS[end]?.(abort, clock)
        await clock.advance(100)
        await next
        await clock.advance(100)
        if ((await lock?.isLocked()) === true || holdfast.stats().held > 0)
          orphaned.push(`${String(before)}+${String(between)}`)
      }
    expect(orphaned).toEqual([])
  },
)
