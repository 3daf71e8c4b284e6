import { warn } from '../diagnostics.js'
import { addIfNew } from '../util/objects.js'

/** What to write instead. For the other methods, which create a lock or semaphore, it is `using`. */
const REMEDIES: Readonly<Record<string, string>> = {
  acquire: 'using(options, callback), which also releases the lock',
  tryAcquire: 'tryUsing(options, callback), which also releases the lock',
  campaign: 'run(options, callback), which also resigns',
  leader: 'leader(…).run(callback)',
  readWriteLock: 'readWriteLock(…).write.using(callback), or the same with read',
  countDownLatch: 'countDownLatch(…).wait().then(callback)',
  wait: 'wait(options).then(callback)',
  tryWait: 'tryWait(options).then(callback)',
  watch: "watch(…).on('change', callback)",
}

const warnedMethods = new Set<string>()

/**
 * Warns, once for each method, if the argument after its last parameter is a function. Other lock libraries take a
 * callback there. The call is not refused, because earlier releases accepted it.
 */
export function warnOfIgnoredCallback(method: string, extraArgument: unknown): void {
  if (typeof extraArgument !== 'function' || !addIfNew(warnedMethods, method)) return
  const remedy = REMEDIES[method] ?? `${method}(…).using(callback)`
  warn(
    'HOLDFAST_IGNORED_CALLBACK',
    `${method}() takes no callback, so the function that you passed is never called. Use ${remedy}`,
  )
}
