/** A violation that a check found in a history. */
export interface Finding {
  readonly check: Check
  readonly lock: string | undefined
  /** The time of the violation. */
  readonly at: number
  readonly message: string
  /** The IDs of the calls involved. */
  readonly calls: readonly string[]
  /** How long the violation lasted, if it has a duration. */
  readonly ms?: number | undefined
}

/** The name of each check and the property that it verifies. */
export const CHECKS = {
  overlap: 'no two owners hold a lock at once, and no semaphore exceeds its permits',
  server: 'every holder is recorded on the server',
  confirmed: 'no lock is granted before the required replicas have acknowledged it',
  restart: 'no lock is granted within 2 s of a restart without data',
  eviction: 'no lock is granted while its server keeps evicting locks',
  idle: 'after evictions, a lease of default length is renewed within seconds',
  theft: 'no lease is reported as stolen unless a fault removed it',
  revival: 'a lost lease stays lost',
  canary: 'no other holder is in the critical section when a holder enters or leaves',
  update: 'no update by a holder is lost',
  token: 'the tokens of a fenced lock increase in grant order',
  fence: 'a fenced resource loses no update, even to stale writers',
  order: 'a fair lock is granted in queue order',
  starvation: 'the longest waiter is served before later callers once it has been overtaken for a second',
  latch: 'a latch opens after the last count-down, and not before',
  unleased: 'a semaphore without leases never exceeds its permits, and gets all of them back',
  wakeup: 'waiters are notified of a release',
  lateness: 'a holder is notified of its loss before another caller can be granted the lock',
  kept: 'a lease that the watchdog renews does not expire without a fault',
  regrant: 'every lock is granted again after each fault',
  takeover: 'on SQLite, a waiter frees the renewed lease of a dead process within 0.25 s',
  waiting: 'every call settles in time',
  final: 'every worker can acquire every lock at the end',
  ghost: 'a call that gave up leaves no lock or queue entry behind',
  count: "the server's hold counts do not exceed the holder's",
  exit: 'workers exit by themselves with nothing pending',
  remains: 'only expiring tombstones, token counters and full semaphores remain',
  coverage: 'every workload ran often enough to be checked',
} as const

export type Check = keyof typeof CHECKS
