import { warn } from '../diagnostics.js'
import { addIfNew } from '../util/objects.js'

const REMEDIES = {
  leader: 'Pass fencingTokens and lockWatchdogTimeout to connect(), and waitTime and signal to run()',
  multiLock: 'Pass the options to using() or acquire()',
  countDownLatch: 'The latch is open until you call trySetCount()',
} as const

const warnedMethods = new Set<string>()

/**
 * Warns, once for each method, of a second argument that differs from the settings in effect. The call is not refused,
 * because earlier releases accepted it.
 */
export function warnOfIgnoredOptions(
  method: keyof typeof REMEDIES,
  { 1: ignored, 2: third }: ArrayLike<unknown>,
  inEffect: object,
): void {
  // A third argument comes from `Array.map`, or is a callback, which has its own warning.
  if (third !== undefined) return
  const differs =
    typeof ignored === 'object' && ignored !== null
      ? Object.entries(ignored).some(
          ([key, value]) => value !== undefined && value !== Reflect.get(inEffect, key),
        )
      : typeof ignored === 'number' && ignored > 0
  if (differs && addIfNew(warnedMethods, method))
    warn('HOLDFAST_IGNORED_OPTIONS', `${method}() ignores its second argument. ${REMEDIES[method]}`)
}
