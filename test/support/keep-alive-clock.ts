import { ManualClock, type Timer } from '../../src/util/clock.ts'

/** A manual clock that knows which of its pending timers would keep the process alive. */
export class KeepAliveClock extends ManualClock {
  readonly referenced: Set<Timer> = new Set<Timer>()

  override setTimer(callback: () => void, delayMs: number, keepAlive = true): Timer {
    let isPending = true
    const setReferenced = (on: boolean): unknown =>
      on && isPending ? this.referenced.add(timer) : this.referenced.delete(timer)
    const ending = (action: () => void) => () => {
      isPending = false
      setReferenced(false)
      action()
    }
    const timer = super.setTimer(ending(callback), delayMs)
    setReferenced(keepAlive)
    return { cancel: ending(() => timer.cancel()), keepAlive: setReferenced }
  }
}
