import { ManualClock, type Timer } from '../../src/util/clock.ts'

/** A clock whose timers fire half a millisecond early, as Node.js timers can. */
export class EarlyTimerClock extends ManualClock {
  override setTimer(callback: () => void, delayMs: number): Timer {
    return super.setTimer(callback, delayMs > 1 ? delayMs - 0.5 : delayMs)
  }
}
