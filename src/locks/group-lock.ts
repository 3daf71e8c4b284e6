import { Busy } from '../lease/waiting/lock-call.ts'
import type { GroupLease } from '../lease/groups/group-lease.ts'
import type { Lease } from '../lease/hold/lease.ts'
import type { LockRuntime } from '../lease/waiting/lock-runtime.ts'
import { noReleaseRequestsError } from '../options/option-checks.ts'
import {
  resolveAcquireOptions,
  waitTimeOf,
  type AcquireOptions,
  type ResolvedAcquireOptions,
} from '../options/options.ts'
import type { ExclusiveLock } from './lock.ts'
import type { Holder } from './holder.ts'
import { BaseLock } from './base-lock.ts'
import { checkArguments } from '../options/extra-arguments.ts'

/** The base class of locks that consist of several member locks: multi-locks and red locks. */
export abstract class GroupLock<L extends Lease, H extends GroupLease & L>
  extends BaseLock<L, H>
  implements ExclusiveLock<L>
{
  override readonly name: string
  protected override readonly runtime: LockRuntime

  constructor(runtime: LockRuntime, name: string) {
    super()
    this.runtime = runtime
    this.name = name
  }

  abstract isLocked(): Promise<boolean>
  abstract holder(): Promise<Holder | undefined>
  abstract isHeldBy(owner: string): Promise<boolean>
  abstract remainingTime(): Promise<number>
  abstract forceRelease(): Promise<boolean>

  async acquire(options?: AcquireOptions, extraArgument?: unknown): Promise<L> {
    checkArguments('acquire', options, extraArgument)
    // Read `waitTime` before waiting, because the caller may modify the options object during the wait.
    const waitTimeMs = waitTimeOf(options, this.runtime.settings)
    return this.leaseOrThrow(await this.acquireLease(options, false), waitTimeMs, options?.within)
  }

  async tryAcquire(options?: AcquireOptions, extraArgument?: unknown): Promise<L | null> {
    checkArguments('tryAcquire', options, extraArgument)
    const result = await this.acquireLease(options, true)
    return result instanceof Busy ? null : result
  }

  requestRelease(): Promise<void> {
    return Promise.reject(noReleaseRequestsError('requestRelease()'))
  }

  /**
   * Validates a call's options and fills in the defaults. Each subclass must call this method in its
   * `acquireLease`. The base class cannot wrap `acquireLease` to do so, because the extra stack frame would
   * make Holdfast record the wrong source location for the caller.
   */
  protected resolveOptions(options: AcquireOptions | undefined, isTryCall: boolean): ResolvedAcquireOptions {
    return resolveAcquireOptions(options, this.runtime.settings, isTryCall)
  }

  protected override toPublicLease(lease: H): L {
    return lease
  }
}
