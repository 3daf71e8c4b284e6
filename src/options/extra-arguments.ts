// Refuses arguments that would have no effect, in the places where other lock libraries take them.

/** What to write in place of a callback. For the other methods, which create a lock or semaphore, it is `using`. */
const CALLBACK_REMEDIES: Readonly<Record<string, string>> = {
  acquire: 'using(options, callback), which also releases the lock',
  tryAcquire: 'tryUsing(options, callback), which also releases the lock',
  campaign: 'run(options, callback), which also resigns',
  leader: 'leader(…).run(callback)',
  observe: 'for await (const leader of observe(options))',
  readWriteLock: 'readWriteLock(…).write.using(callback), or the same with read',
  countDownLatch: 'countDownLatch(…).wait().then(callback)',
  wait: 'wait(options).then(callback)',
  tryWait: 'tryWait(options).then(callback)',
  watch: "watch(…).on('change', callback)",
  locks: 'for await (const lock of locks(options))',
  cronCoordinator: 'once(name, options, callback)',
  adopt: 'adopt(…).then(callback)',
  connect: 'connect(…).then(callback)',
  createHoldfast: 'connect(…).then(callback)',
}

/** Where the settings belong, for the methods that take no options. */
const SETTING_REMEDIES: Readonly<Record<string, string>> = {
  leader: 'Pass fencingTokens and lockWatchdogTimeout to connect(), and waitTime and signal to run()',
  multiLock: 'Pass the locks in one array, and the options to using(options, callback) or acquire(options)',
  countDownLatch: 'Set the count with trySetCount(count)',
  extend: 'Pass only the milliseconds',
  updateLeaseTime: 'Pass only the id and the milliseconds',
  forceRelease: 'It frees this lock, whoever holds it',
  isLocked: 'To ask about one owner, call isHeldBy(owner)',
  release: 'To release several permits, call releaseAll(ids)',
  drain: 'It takes all free permits. To take some, call tryAcquire(permits)',
}

/**
 * Checks a method that takes no callback. `extraArgument` is the argument after its last parameter.
 * @throws TypeError if that is given, or if `options` is a function
 */
export function checkArguments(method: string, options: unknown, extraArgument?: unknown): void {
  if (typeof options === 'function' || typeof extraArgument === 'function') {
    const remedy = CALLBACK_REMEDIES[method] ?? `${method}(…).using(callback)`
    throw new TypeError(`${method}() takes no callback. Use ${remedy}`)
  }
  // With a number as the options, their own check fails next, and names the option that was meant.
  if (extraArgument !== undefined && typeof options !== 'number')
    throw ignoredArgument(method, 'Pass all its options in one object')
}

/** Checks a method that runs no work. @throws TypeError if it has an argument after its last parameter */
export function checkNoExtraArgument(method: string, extraArgument: unknown): void {
  if (typeof extraArgument === 'function')
    throw new TypeError(`${method}() takes no callback. Await its result`)
  if (extraArgument !== undefined) throw ignoredArgument(method, 'Remove it')
}

function ignoredArgument(method: string, remedy: string): TypeError {
  return new TypeError(`${method}() would ignore its last argument. ${SETTING_REMEDIES[method] ?? remedy}`)
}

/** @throws TypeError if an argument follows the callback of a method that runs one */
export function checkCallbackIsLast(extraArgument: unknown): void {
  if (extraArgument === undefined) return
  throw new TypeError(
    typeof extraArgument === 'function'
      ? 'Only one callback is run, and only options may precede it: (options, callback). To continue after it, await the returned promise'
      : 'Options come before the callback: (options, callback)',
  )
}
