/** Proxies that call Redisson objects from one Java thread. All times are in ms. */
import { MS, type JavaResult, type Argument, type JavaThread } from './java-peer.ts'

/** Returns the string by which the Java peer identifies a named Redisson object. */
export function reference(factory: string, name: string, part?: 'readLock' | 'writeLock'): string {
  const whole = `${factory}/${encodeURIComponent(name)}`
  return part === undefined ? whole : `${whole}/${part}`
}

/** Returns a reference to the same object on the server of another Java client. */
export function onServer(clientIndex: number, ref: string): string {
  return `${clientIndex}@${ref}`
}

/** Returns a reference to a multi-lock or red lock with these members. */
export function multiReference(
  members: readonly string[],
  factory: 'getMultiLock' | 'getRedLock' = 'getMultiLock',
): string {
  return [factory, ...members.map((member) => encodeURIComponent(member))].join('/')
}

class JavaObject {
  readonly reference: string
  readonly thread: JavaThread

  constructor(thread: JavaThread, ref: string) {
    this.thread = thread
    this.reference = ref
  }

  protected call(method: string, ...args: readonly Argument[]): Promise<JavaResult> {
    return this.thread.call(this.reference, method, ...args)
  }

  protected async bool(method: string, ...args: readonly Argument[]): Promise<boolean> {
    return (await this.call(method, ...args)) === 'true'
  }

  protected async number(method: string, ...args: readonly Argument[]): Promise<number> {
    return Number(await this.call(method, ...args))
  }

  protected async none(method: string, ...args: readonly Argument[]): Promise<void> {
    await this.call(method, ...args)
  }
}

/** A proxy for an `RLock` or `RFencedLock`. */
export class JavaLock extends JavaObject {
  /** Without `leaseMs`, Redisson's watchdog renews the lock. */
  lock(leaseMs?: number): Promise<void> {
    return leaseMs === undefined ? this.none('lock') : this.none('lock', leaseMs, MS)
  }

  lockInterruptibly(): Promise<void> {
    return this.none('lockInterruptibly')
  }

  /** Makes a single attempt if `waitMs` is omitted. A lease of -1 enables the watchdog. */
  tryLock(waitMs?: number, leaseMs = -1): Promise<boolean> {
    return waitMs === undefined ? this.bool('tryLock') : this.bool('tryLock', waitMs, leaseMs, MS)
  }

  unlock(): Promise<void> {
    return this.none('unlock')
  }

  forceUnlock(): Promise<boolean> {
    return this.bool('forceUnlock')
  }

  isLocked(): Promise<boolean> {
    return this.bool('isLocked')
  }

  isHeldByCurrentThread(): Promise<boolean> {
    return this.bool('isHeldByCurrentThread')
  }

  holdCount(): Promise<number> {
    return this.number('getHoldCount')
  }

  /** Resolves to the TTL in ms, -2 if the lock is free, or -1 if it has no TTL. */
  remainTimeToLive(): Promise<number> {
    return this.number('remainTimeToLive')
  }

  /** Always uses the watchdog, because Redisson's overload with a lease ignores the lease. */
  lockAndGetToken(): Promise<number> {
    return this.number('lockAndGetToken')
  }

  async tryLockAndGetToken(waitMs: number, leaseMs: number): Promise<number | null> {
    const token = await this.call('tryLockAndGetToken', waitMs, leaseMs, MS)
    return token === null ? null : Number(token)
  }

  getToken(): Promise<number> {
    return this.number('getToken')
  }
}

/** A proxy for an `RSemaphore`. */
export class JavaSemaphore extends JavaObject {
  acquire(permits = 1): Promise<void> {
    return this.none('acquire', permits)
  }

  tryAcquire(permits = 1, waitMs = 0): Promise<boolean> {
    return waitMs === 0 ? this.bool('tryAcquire', permits) : this.bool('tryAcquire', permits, waitMs, MS)
  }

  release(permits = 1): Promise<void> {
    return this.none('release', permits)
  }

  availablePermits(): Promise<number> {
    return this.number('availablePermits')
  }

  drainPermits(): Promise<number> {
    return this.number('drainPermits')
  }

  trySetPermits(permits: number): Promise<boolean> {
    return this.bool('trySetPermits', permits)
  }

  addPermits(permits: number): Promise<void> {
    return this.none('addPermits', permits)
  }

  delete(): Promise<boolean> {
    return this.bool('delete')
  }
}

/** A proxy for an `RPermitExpirableSemaphore`. */
export class JavaPermits extends JavaObject {
  async acquire(leaseMs?: number): Promise<string> {
    return String(
      leaseMs === undefined ? await this.call('acquire') : await this.call('acquire', leaseMs, MS),
    )
  }

  /** Resolves to the permit id, or null on timeout. A lease of -1 never expires. */
  async tryAcquire(waitMs: number, leaseMs = -1): Promise<string | null> {
    const id = await this.call('tryAcquire', waitMs, leaseMs, MS)
    return id === null ? null : String(id)
  }

  release(id: string): Promise<void> {
    return this.none('release', id)
  }

  tryRelease(id: string): Promise<boolean> {
    return this.bool('tryRelease', id)
  }

  /** Requires Redisson 3.23.4 or later. */
  tryReleaseAll(ids: readonly string[]): Promise<number> {
    return this.number('tryRelease', ids)
  }

  availablePermits(): Promise<number> {
    return this.number('availablePermits')
  }

  /** Requires Redisson 3.19.1 or later. */
  acquiredPermits(): Promise<number> {
    return this.number('acquiredPermits')
  }

  trySetPermits(permits: number): Promise<boolean> {
    return this.bool('trySetPermits', permits)
  }

  /** Requires Redisson 3.19.1 or later. */
  setPermits(permits: number): Promise<void> {
    return this.none('setPermits', permits)
  }

  addPermits(permits: number): Promise<void> {
    return this.none('addPermits', permits)
  }

  updateLeaseTime(id: string, leaseMs: number): Promise<boolean> {
    return this.bool('updateLeaseTime', id, leaseMs, MS)
  }

  /** Resolves to -1 if the permit has no lease. Requires Redisson 3.41.0 or later. */
  leaseTime(id: string): Promise<number> {
    return this.number('getLeaseTime', id)
  }
}

/** A proxy for an `RCountDownLatch`. */
export class JavaLatch extends JavaObject {
  await(): Promise<void> {
    return this.none('await')
  }

  awaitFor(waitMs: number): Promise<boolean> {
    return this.bool('await', waitMs, MS)
  }

  countDown(): Promise<void> {
    return this.none('countDown')
  }

  getCount(): Promise<number> {
    return this.number('getCount')
  }

  trySetCount(count: number): Promise<boolean> {
    return this.bool('trySetCount', count)
  }

  delete(): Promise<boolean> {
    return this.bool('delete')
  }
}
