import { systemClock, type Timer } from '../../../../util/clock.js'

/** Calls again and again until it is stopped; that does not keep the process alive. Returns how to stop. */
export function every(ms: number, call: () => void): () => void {
  let timer: Timer | undefined
  let stopped = false
  const plan = (): void => {
    timer = systemClock.setTimer(turn, ms, false)
  }
  const turn = (): void => {
    call()
    if (!stopped) plan()
  }
  plan()
  return () => {
    stopped = true
    timer?.cancel()
  }
}
