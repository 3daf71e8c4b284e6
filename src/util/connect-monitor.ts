/** Lets the owner of an attempt to connect follow it. */
export interface ConnectMonitor {
  /**
   * Makes the attempt close its connections and reject. Only a background attempt has a signal. Its timers do not keep
   * the process alive: the calls that wait for it do.
   */
  readonly signal?: AbortSignal
  /** Receives a function that returns why the attempt has not succeeded yet, or undefined if that is unknown. */
  trackErrors(getLastError: () => unknown): void
}
