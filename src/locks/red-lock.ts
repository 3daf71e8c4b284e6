import { checkNoExtraArgument } from '../options/extra-arguments.ts'
import { ClosedError, type MemberResult } from '../errors.ts'
import type { Busy } from '../lease/waiting/lock-call.ts'
import { findMemberLease, type GroupLease } from '../lease/groups/group-lease.ts'
import type { Lease } from '../lease/hold/lease.ts'
import { forceRelease, inspectHolders, type Holders } from '../lease/acquire/holders.ts'
import type { GroupMember } from '../lease/groups/member.ts'
import {
  acquireQuorum,
  findReenterableMemberLease,
  findBlockingMemberLease,
} from '../lease/groups/quorum/quorum-acquire.ts'
import type { HeldQuorumLease } from '../lease/groups/quorum/quorum-lease.ts'
import { createQuorumError, type QuorumLockConfig, type QuorumMember } from '../lease/groups/quorum/quorum.ts'
import type { LockRuntime } from '../lease/waiting/lock-runtime.ts'
import { checkDuration, rejectUnknownObjectKeys } from '../options/option-checks.ts'
import { checkNesting, type AcquireOptions, type NestingOptions } from '../options/options.ts'
import { GroupLock } from './group-lock.ts'
import { fetchHolder, type Holder } from './holder.ts'
import { checkOwner } from './single-lock.ts'
import type { ExclusiveLock } from './lock.ts'

/**
 * One lock over several independent servers. A holder needs a majority of them, so the lock survives the
 * failure of the rest. Each server stores a re-entrant lock with the same name.
 *
 * Queries use the majority too, and throw `QuorumError` if too few servers answer:
 * - `isLocked` is true if the lock is held on a majority.
 * - `isHeldBy` is true if the owner holds it on a majority.
 * - `remainingTime` is the time until it is no longer held on a majority.
 * @category Choose another kind of lock
 */
export type RedLock = ExclusiveLock

/** Options of `holdfast.redLock()`. */
export interface RedLockOptions extends NestingOptions {
  /**
   * How long one attempt waits for a member, in milliseconds. Range: 1 to 2^53−1.
   * @defaultValue a tenth of the lease time, but at least 50 and at most 500
   */
  readonly memberTimeout?: number | undefined
}

const OPTION_KEYS: ReadonlySet<string> = new Set<keyof RedLockOptions>(['memberTimeout', 'nesting'])

/** Validates a red lock's options and builds its configuration. @throws TypeError or RangeError */
export function createQuorumLock(
  name: string,
  members: readonly QuorumMember[],
  options: RedLockOptions,
): QuorumLockConfig {
  rejectUnknownObjectKeys(options, OPTION_KEYS, 'red lock options')
  const { memberTimeout } = options
  const clientIds = members.map(({ runtime }) => runtime.clientId)
  // A nested call must re-enter the lock on all members or on none. So if any member uses the stricter
  // `'within'` nesting, the whole red lock defaults to it.
  const anyMemberUsesWithinNesting = members.some(({ runtime }) => runtime.settings.nesting === 'within')
  return {
    displayName: name,
    members,
    quorum: Math.floor(members.length / 2) + 1,
    memberTimeoutMs: checkDuration(memberTimeout, 'memberTimeout', { min: 1, max: Number.MAX_SAFE_INTEGER }),
    nesting: checkNesting(options.nesting) ?? (anyMemberUsesWithinNesting ? 'within' : 'context'),
    key: `red ${clientIds.join(' ')} ${name}`,
  }
}

/** Implements `RedLock` by sending each operation to all members and counting their replies. */
export class RedLockImpl extends GroupLock<Lease, HeldQuorumLease> implements RedLock {
  readonly #config: QuorumLockConfig

  constructor(runtime: LockRuntime, lock: QuorumLockConfig) {
    super(runtime, lock.displayName)
    this.#config = lock
  }

  /** Returns the interface through which a multi-lock acquires this red lock as one of its members. */
  get asMember(): GroupMember {
    const config = this.#config
    const { displayName, members, key } = config
    return {
      runtime: this.runtime,
      target: { type: 'lock', name: displayName, displayName },
      reentrant: true,
      quorumKey: key,
      servers: members,
      batchable: false,
      wouldReenter: () => findReenterableMemberLease(config) !== undefined,
      blockingLease: () => findBlockingMemberLease(config),
      findOwnLease: (lease) =>
        members.some(({ runtime, target }) => findMemberLease(lease, runtime, target) !== undefined)
          ? lease
          : undefined,
      // Give the red lock its own owner ID instead of the multi-lock's. The multi-lock may also contain a
      // plain lock with the same name on one of the red lock's servers, and the two must not count as the
      // same holder.
      acquire: (options, { parent }): Promise<GroupLease | Busy> =>
        acquireQuorum(this.runtime, config, { options, parent }),
    }
  }

  async isLocked(extraArgument?: unknown): Promise<boolean> {
    checkNoExtraArgument('isLocked', extraArgument)
    return this.#isTrueOnMajority((snapshot) => snapshot !== undefined)
  }

  async isHeldBy(owner: string): Promise<boolean> {
    checkOwner(owner)
    return this.#isTrueOnMajority((snapshot) => snapshot?.holders.has(owner) === true)
  }

  async holder(): Promise<Holder | undefined> {
    const holders = await this.#queryAll(({ runtime, target }) => fetchHolder(runtime, target))
    const countServersHeldBy = (candidate: Holder): number =>
      holders.filter((otherHolder) => otherHolder?.owner === candidate.owner).length
    const majorityHolders = holders.filter(
      (holder) => holder !== undefined && countServersHeldBy(holder) >= this.#config.quorum,
    )
    // The details of the holder's process are stored on only one server, so prefer the reply that has them.
    return majorityHolders.find((holder) => holder?.process !== undefined) ?? majorityHolders[0]
  }

  async remainingTime(): Promise<number> {
    const snapshots = await this.#queryAll((member) => inspectHolders(member.runtime, member.target))
    const remainingTimesMs = snapshots.map((snapshot) =>
      snapshot === undefined ? 0 : snapshot.ttlMs < 0 ? Infinity : snapshot.ttlMs,
    )
    return remainingTimesMs.sort((a, b) => b - a)[this.#config.quorum - 1] ?? 0
  }

  async forceRelease(extraArgument?: unknown): Promise<boolean> {
    checkNoExtraArgument('forceRelease', extraArgument)
    const wasReleasedByMember = await this.#queryAll((member) => forceRelease(member.runtime, member.target))
    return wasReleasedByMember.includes(true)
  }

  protected override async acquireLease(
    options: AcquireOptions | undefined,
    isTryCall: boolean,
  ): Promise<HeldQuorumLease | Busy> {
    return acquireQuorum(this.runtime, this.#config, { options: this.resolveOptions(options, isTryCall) })
  }

  /**
   * Whether `predicate` is true on a majority of members. Settles as soon as the result is certain.
   * @throws QuorumError
   */
  #isTrueOnMajority(predicate: (snapshot: Holders | undefined) => boolean): Promise<boolean> {
    const { members, quorum } = this.#config
    if (this.runtime.closed) return Promise.reject(new ClosedError(this.name))
    return new Promise((resolve, reject) => {
      const answers: (boolean | MemberResult)[] = []
      const recordAnswer = (answer: boolean | MemberResult): void => {
        answers.push(answer)
        if (answers.filter((entry) => entry === true).length >= quorum) resolve(true)
        else if (answers.filter((entry) => entry === false).length > members.length - quorum) resolve(false)
        else if (answers.length === members.length)
          reject(
            createQuorumError(
              this.#config,
              answers.filter((entry) => typeof entry === 'object'),
            ),
          )
      }
      members.forEach(({ runtime, target }, member) => {
        inspectHolders(runtime, target).then(
          (snapshot) => {
            recordAnswer(predicate(snapshot))
          },
          (error: unknown) => {
            recordAnswer({ member, outcome: 'error', error })
          },
        )
      })
    })
  }

  /**
   * Runs a query on every member, and returns the successful replies.
   * @throws QuorumError if no majority of the members answers
   */
  async #queryAll<T>(query: (member: QuorumMember) => Promise<T>): Promise<readonly T[]> {
    const { members, quorum } = this.#config
    if (this.runtime.closed) throw new ClosedError(this.name)
    const results = await Promise.allSettled(members.map(query))
    const replies = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
    if (replies.length >= quorum) return replies
    const failures = results.flatMap((result, memberIndex): MemberResult[] =>
      result.status === 'rejected' ? [{ member: memberIndex, outcome: 'error', error: result.reason }] : [],
    )
    throw createQuorumError(this.#config, failures)
  }
}
