/**
 * What a call rejects with whose signal has aborted. Signals of older libraries and environments have no reason; the
 * platform's own ones give an `AbortError` where nobody has named another.
 */
export function abortReason(signal: AbortSignal): unknown {
  const reason: unknown = signal.reason
  return reason === undefined ? new DOMException('This operation was aborted', 'AbortError') : reason
}
