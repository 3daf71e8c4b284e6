/**
 * Mutants are deliberately broken copies of the library. The checker must detect each one, which shows that it
 * can find real bugs.
 */
import { spawnSync } from 'node:child_process'
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Acks } from '../runner/deployments.js'
import { COMMAND_FAULTS, lateRequests, REDIS_NETWORK_FAULTS, WORKER_FAULTS } from '../faults/common.js'
import type { Check } from '../checks/findings.js'
import { TempFolder } from '../runner/temp-folder.js'
import type { WorkloadProfile } from '../worker/protocol.js'
import { SHORT_HOLDS, LONG_HOLDS, SINGLE_ATTEMPTS, RENEWED_HOLDS, MIXED_PROFILE } from './profiles.js'
import { DATABASE_MUTANTS } from './databases.js'
import { MULTI_SERVER_REDIS_MUTANTS } from './redis-topologies.js'
import { ZOOKEEPER_MUTANTS } from './zookeeper.js'
import type { Fault } from '../faults/fault.js'
import type { TopologyName } from '../topologies/topology.js'
import type { LockKind } from '../workloads/lock-specs.js'

export interface Mutant {
  readonly name: string
  readonly description: string
  readonly kind: LockKind
  /** The topology to run the mutant on. Defaults to `single`. */
  readonly topology?: TopologyName | undefined
  /** The `acks` setting on topologies with replicas. Defaults to `all`. */
  readonly acks?: Acks | undefined
  /** The watchdog's TTL. Defaults to that of the topology. */
  readonly watchdogMs?: number | undefined
  readonly edits: readonly Edit[]
  /**
   * The faults that trigger the mutant's bug, injected in rotation. An undefined item stands for a pause
   * without faults. With an empty list, the mutant runs without any faults.
   */
  readonly faults: readonly (Fault | undefined)[]
  readonly profile: WorkloadProfile
  /** At least one of these checks must report a finding. */
  readonly detectedBy: readonly Check[]
}

/** A text replacement in one file under `src`. `from` must occur exactly once. */
interface Edit {
  readonly file: string
  readonly from: string
  readonly to: string
}

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const FAULTS = { ...WORKER_FAULTS, ...REDIS_NETWORK_FAULTS, ...COMMAND_FAULTS }
const LUA_FOLDER = 'stores/redis/lua'

/**
 * The mutants that have their own faults and profile. They include the classic locking bugs:
 *
 * - a release or renewal does not check the owner (`release-blind`, `renew-blind`);
 * - a waiter treats a wake-up as a grant (`message-is-grant`);
 * - waiters are notified before the lock is free (`message-first`);
 * - the deadline is counted from the reply instead of the request (`reply-deadline`);
 * - a dead holder's permits never expire (`permits-of-the-dead`);
 * - the token counter expires (`token-mortal`);
 * - the resource records a fencing token only on writes, not on reads (`fence-unsealed`).
 *
 * There is no mutant for a red lock server that restarts without its data, because that is not a bug in the
 * lock. `test/faults/limits` demonstrates that case.
 */
export const MUTANTS: readonly Mutant[] = [
  {
    name: 'release-blind',
    description: 'a release does not check the owner',
    kind: 'lock',
    edits: [
      {
        file: `${LUA_FOLDER}/include/release-owner.lua`,
        from: `found = redis.call('hdel', lock, owner)`,
        to: `found = redis.call('del', lock)`,
      },
    ],
    faults: [FAULTS.lostAcquireReplies, FAULTS.stopWorker],
    profile: MIXED_PROFILE,
    detectedBy: ['overlap', 'server', 'theft'],
  },
  {
    name: 'release-mute',
    description: 'a release notifies no waiter',
    kind: 'lock',
    edits: [
      { file: `${LUA_FOLDER}/lock/release.lua`, from: `if released == 1 then`, to: `if released == 2 then` },
    ],
    faults: [],
    profile: SHORT_HOLDS,
    detectedBy: ['wakeup'],
  },
  {
    name: 'message-first',
    description: 'a release notifies the waiters in a separate command before it frees the lock',
    kind: 'lock',
    edits: [
      {
        file: `${LUA_FOLDER}/lock/release.lua`,
        from: `local lock = KEYS[1]`,
        to: `local lock = KEYS[1] if ARGV[1] == '' then redis.call(ARGV[3], ARGV[2], '0') return 0 end`,
      },
      { file: `${LUA_FOLDER}/lock/release.lua`, from: `if released == 1 then`, to: `if released == 2 then` },
      {
        file: 'stores/redis/handlers/lock.ts',
        from: `runner.send(scripts.lockRelease, args, delivery)`,
        to: `runner
        .send(scripts.lockRelease, { ...args, owner: '' }, delivery)
        .then(() => runner.send(scripts.lockRelease, args, delivery))`,
      },
    ],
    faults: [],
    profile: SHORT_HOLDS,
    detectedBy: ['wakeup'],
  },
  {
    name: 'message-is-grant',
    description: 'a woken waiter assumes that it has the lock',
    kind: 'lock',
    edits: [
      {
        file: 'stores/redis/handlers/lock.ts',
        from: `return withBusyFallback(runner.send(scripts.lockAcquire, args, delivery), runner, {`,
        to: `const asked = ((globalThis as any).asked ??= new Set())
    if (asked.has(owner)) {
      const at = performance.now()
      Object.assign(delivery, { sends: 1, firstSentAtMs: at, lastSentAtMs: at, atMostOnce: true })
      return Promise.resolve({ outcome: 'granted' as const })
    }
    asked.add(owner)
    return withBusyFallback(runner.send(scripts.lockAcquire, args, delivery), runner, {`,
      },
    ],
    faults: [],
    profile: MIXED_PROFILE,
    detectedBy: ['overlap', 'server'],
  },
  {
    name: 'no-second-look',
    description: 'a waiter does not retry after subscribing, and misses a release in between',
    kind: 'lock',
    edits: [
      {
        file: 'lease/waiting/wakeup-subscription.ts',
        from: `if (live) this.#onNotification('resync')`,
        to: `if (live) this.#live = true`,
      },
      // A waiter also polls until its subscription is confirmed. Disable that polling too, because it would
      // find the released lock and hide the injected bug.
      {
        file: 'lease/waiting/lock-queue.ts',
        from: `this.#subscription.readsStore : this.#subscription.live`,
        to: `this.#subscription.readsStore : true`,
      },
    ],
    faults: [],
    profile: SHORT_HOLDS,
    detectedBy: ['wakeup'],
  },
  {
    name: 'mutex-release-blind',
    description: 'the release of a mutex does not check the owner',
    kind: 'mutex',
    edits: [
      {
        file: `${LUA_FOLDER}/mutex/release.lua`,
        from: `local ours = holder == ARGV[1]`,
        to: `local ours = holder and ARGV[1]`,
      },
    ],
    faults: [FAULTS.lostAcquireReplies, FAULTS.stopWorker],
    profile: MIXED_PROFILE,
    detectedBy: ['overlap', 'server', 'theft'],
  },
  {
    name: 'renew-blind',
    description: 'a renewal does not check the owner',
    kind: 'lock',
    edits: [{ file: `${LUA_FOLDER}/lock/renew.lua`, from: `if held == 1 then`, to: `if held then` }],
    faults: [FAULTS.force],
    profile: LONG_HOLDS,
    detectedBy: ['overlap', 'server'],
  },
  {
    name: 'theft-ignored',
    description: 'a holder whose renewal finds the key gone keeps its lease until the deadline',
    kind: 'lock',
    // The bug makes the holder notice the loss of its lock late. Use a long lease, so that this delay is too
    // long for the checker to mistake it for an ordinary stall on a busy machine.
    watchdogMs: 4_000,
    edits: [
      {
        file: 'lease/hold/watchdog.ts',
        from: `else hold.markOwnerMissing()`,
        to: `else if (result === undefined) hold.markOwnerMissing()`,
      },
    ],
    faults: [FAULTS.force],
    profile: RENEWED_HOLDS,
    detectedBy: ['overlap', 'server'],
  },
  {
    name: 'acquire-blind',
    description: 'acquiring a held lock does not check the owner',
    kind: 'lock',
    edits: [
      {
        file: `${LUA_FOLDER}/lock/acquire.lua`,
        from: `local held = redis.call('hget', lock, owner)`,
        to: `local held = redis.call('hlen', lock) > 0 and '1'`,
      },
    ],
    faults: [FAULTS.cutConnections],
    profile: MIXED_PROFILE,
    detectedBy: ['overlap', 'server'],
  },
  {
    name: 'handed-on-early',
    description:
      'the lock is handed to the next local caller when a nested lease ends, instead of the last one',
    kind: 'lock',
    edits: [
      {
        file: 'lease/hold/lease.ts',
        from: `last && !hold.inTransaction && releaseOwner === endHold`,
        to: `!hold.inTransaction && releaseOwner === endHold`,
      },
      { file: 'lease/waiting/hand-off.ts', from: `hold.count === 1 && fresh`, to: `hold.count > 0 && fresh` },
    ],
    faults: [],
    profile: { longHoldRate: 0, singleAttemptRate: 0, fixedLeaseRate: 0, maxShortHoldMs: 2, pauseMs: 5 },
    detectedBy: ['overlap', 'canary'],
  },
  {
    name: 'nested-unsent',
    description: 'the release of a nested lease is not sent to the server',
    kind: 'lock',
    edits: [
      {
        file: 'lease/hold/release.ts',
        from: `if (hold.countFrozen ||`,
        to: `if (count > 0 || hold.countFrozen ||`,
      },
    ],
    faults: [],
    profile: SHORT_HOLDS,
    detectedBy: ['count'],
  },
  {
    name: 'reply-deadline',
    description: 'the local deadline counts from the reply, without an allowance for drift',
    kind: 'lock',
    edits: [
      {
        file: 'lease/hold/hold.ts',
        from: `const endMs = sentAtMs + ttlMs - this.allowance(ttlMs)`,
        to: `const endMs = this.#clock.now() + ttlMs + 0 * sentAtMs`,
      },
    ],
    faults: [FAULTS.slowReplies],
    profile: { longHoldRate: 0.8, singleAttemptRate: 0, fixedLeaseRate: 1, pauseMs: 60 },
    detectedBy: ['overlap', 'server'],
  },
  {
    name: 'no-compensation',
    description: 'a call that gives up without a reply sends no compensating release',
    kind: 'lock',
    edits: [
      {
        file: 'lease/hold/compensation.ts',
        from: `if (answered || this.#closed) return`,
        to: `if (!answered) return`,
      },
    ],
    faults: [FAULTS.heldRepliesToAll],
    profile: SINGLE_ATTEMPTS,
    detectedBy: ['ghost'],
  },
  {
    name: 'tombstone-blind',
    description: "an acquire that arrives after its owner's release ignores the tombstone",
    kind: 'lock',
    edits: [
      {
        file: `${LUA_FOLDER}/lock/acquire.lua`,
        from: `redis.call('exists', lock, KEYS[2]) == 0`,
        to: `redis.call('exists', lock) == 0`,
      },
    ],
    // Pause between faults (`undefined`). The checker tolerates an orphaned lock for a while after each
    // fault, so it would never report one if the faults followed each other directly.
    faults: [lateRequests(500, 700), undefined],
    // The bug shows only if the delayed acquire request arrives while the lock is free. To make that likely,
    // callers try only once and release quickly.
    profile: { ...SINGLE_ATTEMPTS, singleAttemptRate: 1, pauseMs: 800 },
    detectedBy: ['ghost'],
  },
  {
    name: 'deadline-unseen',
    description: 'a holder keeps its lease after the deadline',
    kind: 'lock',
    edits: [
      {
        file: 'lease/hold/hold.ts',
        from: `if (this.state === 'held' && this.#clock.now() >= this.deadlineMs) this.lose('expired')`,
        to: ``,
      },
      {
        file: 'lease/hold/hold.ts',
        from: `return Math.max(0, this.deadlineMs - this.#clock.now() - this.#missedMs(wallOffset(this.#clock)))`,
        to: `return 1_000`,
      },
      {
        file: 'lease/hold/watchdog.ts',
        from: `if (hold.deadlineMs <= nowMs) hold.lose('expired')`,
        to: `if (hold.deadlineMs <= nowMs) hold.deadlineMs += 1_000`,
      },
    ],
    faults: [FAULTS.blackHole, FAULTS.stopWorker],
    profile: LONG_HOLDS,
    detectedBy: ['overlap', 'server'],
  },
  {
    name: 'spin-release-blind',
    description: 'the release of a spin lock does not check the owner',
    kind: 'spin',
    edits: [
      {
        file: `${LUA_FOLDER}/include/release-owner.lua`,
        from: `local found = redis.call('hdel', lock, owner)`,
        to: `local found = redis.call('del', lock)`,
      },
    ],
    faults: [FAULTS.lostAcquireReplies, FAULTS.stopWorker],
    profile: MIXED_PROFILE,
    detectedBy: ['overlap', 'server', 'theft'],
  },
  {
    name: 'queue-turned',
    description: 'a new waiter on a fair lock joins the front of the queue',
    kind: 'fair',
    edits: [
      {
        file: `${LUA_FOLDER}/include/fair/enqueue.lua`,
        from: `redis.call('rpush', queue, owner)`,
        to: `redis.call('lpush', queue, owner)`,
      },
    ],
    faults: [FAULTS.cutConnections],
    profile: MIXED_PROFILE,
    detectedBy: ['order'],
  },
  {
    name: 'token-still',
    description: 'the token of a fenced lock does not increase',
    kind: 'fenced',
    edits: [
      {
        file: `${LUA_FOLDER}/fenced/acquire.lua`,
        from: `local token = redis.call('incr', KEYS[3])`,
        to: `local token = redis.call('exists', KEYS[3]) == 0 and redis.call('incr', KEYS[3]) or 1`,
      },
    ],
    faults: [FAULTS.cutConnections],
    profile: MIXED_PROFILE,
    detectedBy: ['token'],
  },
  {
    name: 'token-mortal',
    description: 'the token counter expires with the lease and restarts',
    kind: 'fenced',
    edits: [
      {
        file: `${LUA_FOLDER}/fenced/acquire.lua`,
        from: `local token = redis.call('incr', KEYS[3])`,
        to: `local token = redis.call('incr', KEYS[3]) redis.call('pexpire', KEYS[3], ARGV[3])`,
      },
    ],
    faults: [FAULTS.stopWorker, FAULTS.killWorker],
    profile: MIXED_PROFILE,
    detectedBy: ['token'],
  },
  {
    name: 'fence-down',
    description: 'the fence accepts stale tokens',
    kind: 'fenced',
    edits: [
      {
        file: `${LUA_FOLDER}/guard/access.lua`,
        from: `if tonumber(ARGV[1]) < floor then`,
        to: `if false then`,
      },
    ],
    faults: [FAULTS.stopWorker, FAULTS.blockWorker],
    profile: LONG_HOLDS,
    detectedBy: ['fence'],
  },
  {
    name: 'fence-unsealed',
    description: 'the fence is raised by writes only, not by reads',
    kind: 'fenced',
    edits: [
      {
        file: `${LUA_FOLDER}/guard/access.lua`,
        from: `elseif tonumber(ARGV[1]) > floor then`,
        to: `elseif step ~= 'read' and tonumber(ARGV[1]) > floor then`,
      },
    ],
    faults: [FAULTS.stopWorker, FAULTS.blockWorker],
    profile: LONG_HOLDS,
    detectedBy: ['fence'],
  },
  {
    name: 'reader-unasked',
    description: 'a reader is admitted while a writer holds the lock',
    kind: 'read-write',
    edits: [
      {
        file: `${LUA_FOLDER}/read/acquire.lua`,
        from: `local busy = mode ~= 'read' and`,
        to: `local busy = mode == 'none' and`,
      },
    ],
    faults: [FAULTS.cutConnections],
    profile: MIXED_PROFILE,
    detectedBy: ['overlap'],
  },
  {
    name: 'writer-unasked',
    description: 'a writer is admitted while readers hold the lock',
    kind: 'read-write',
    edits: [
      {
        file: `${LUA_FOLDER}/write/acquire.lua`,
        from: `if found == 0 or onlyReserved then`,
        to: `if count == 1 and redis.call('hget', lock, 'mode') ~= 'write' then`,
      },
    ],
    faults: [FAULTS.cutConnections],
    profile: MIXED_PROFILE,
    detectedBy: ['overlap'],
  },
  {
    name: 'reader-unrenewed',
    description: "a reader's renewal does not extend its hold key",
    kind: 'read-write',
    edits: [
      {
        file: `${LUA_FOLDER}/read/renew.lua`,
        from: `and extendTtl(firstHoldKey, redis.call) then`,
        to: `and redis.call('exists', holdKey(lock, owner, 1)) == 1 then`,
      },
    ],
    faults: [FAULTS.cutConnections],
    profile: { longHoldRate: 0.5, singleAttemptRate: 0, fixedLeaseRate: 0, pauseMs: 60 },
    detectedBy: ['server', 'overlap'],
  },
  {
    name: 'permit-short',
    description: 'a request for two permits is granted when only one is available',
    kind: 'permits',
    edits: [
      {
        file: `${LUA_FOLDER}/permits/acquire.lua`,
        from: `local reply = available < requested and`,
        to: `local reply = available < 1 and`,
      },
    ],
    faults: [FAULTS.cutConnections],
    profile: MIXED_PROFILE,
    detectedBy: ['overlap'],
  },
  {
    name: 'permits-of-the-dead',
    description: 'the permits of dead holders never expire',
    kind: 'permits',
    edits: [
      {
        file: `${LUA_FOLDER}/include/permits/expiry.lua`,
        from: `return redis.call('zrangebyscore', leases, '-inf', atMs, 'limit', 0, limit)`,
        to: `return {}`,
      },
    ],
    faults: [FAULTS.killWorker],
    profile: MIXED_PROFILE,
    detectedBy: ['regrant'],
  },
  {
    name: 'multi-part',
    description: 'a multi-lock checks only that its first member is free',
    kind: 'multi',
    edits: [
      {
        file: `${LUA_FOLDER}/multi/acquire.lua`,
        from: `if not held[i] and redis.call('exists', lock) == 1 then`,
        to: `if i == 1 and not held[i] and redis.call('exists', lock) == 1 then`,
      },
    ],
    faults: [FAULTS.cutConnections],
    profile: MIXED_PROFILE,
    detectedBy: ['overlap', 'server'],
  },
  {
    name: 'latch-twice',
    description: 'a resent count-down is applied twice',
    kind: 'mutex',
    edits: [{ file: `${LUA_FOLDER}/latch/count-down.lua`, from: `\nif record then`, to: `\nif false then` }],
    faults: [FAULTS.lostLatchReplies],
    profile: MIXED_PROFILE,
    detectedBy: ['latch'],
  },
  {
    name: 'semaphore-twice',
    description: 'a resent request for unleased permits is applied twice',
    kind: 'mutex',
    edits: [{ file: `${LUA_FOLDER}/semaphore/acquire.lua`, from: `\nif record then`, to: `\nif false then` }],
    faults: [FAULTS.lostPermitReplies],
    profile: MIXED_PROFILE,
    detectedBy: ['unleased'],
  },
  {
    name: 'reservation-ignored',
    description: 'a grant ignores the reservation of a starving waiter',
    kind: 'read-write',
    edits: [
      {
        file: `${LUA_FOLDER}/include/reservation.lua`,
        from: `return tonumber(waitedMs) < tonumber(theirWaitedMs) and`,
        to: `return false and`,
      },
    ],
    faults: [FAULTS.distantWorker],
    profile: SHORT_HOLDS,
    detectedBy: ['starvation'],
  },
  ...MULTI_SERVER_REDIS_MUTANTS,
  ...DATABASE_MUTANTS,
  ...ZOOKEEPER_MUTANTS,
]

/** A mutant without faults or a profile of its own. The short run on `single` must detect it. */
export type OrdinaryRunMutant = Omit<Mutant, 'kind' | 'faults' | 'profile'>

const ORDINARY_RUN_MUTANTS: readonly OrdinaryRunMutant[] = [
  {
    name: 'writer-starved',
    description: 'readers ignore the reservation of a waiting writer',
    edits: [
      {
        file: `${LUA_FOLDER}/read/acquire.lua`,
        from: `mode ~= 'write' and mustYield(`,
        to: `false and mustYield(`,
      },
    ],
    detectedBy: ['starvation'],
  },
]

export const ALL_MUTANTS: readonly (Mutant | OrdinaryRunMutant)[] = [...MUTANTS, ...ORDINARY_RUN_MUTANTS]

/** A copy of `src` with the mutant's changes. */
export class MutatedSource implements Disposable {
  /** The file to load Holdfast from. */
  readonly source: string
  readonly #folder = new TempFolder('holdfast-mutant-')

  constructor({ edits }: Pick<Mutant, 'edits'>) {
    cpSync(join(ROOT, 'src'), join(this.#folder.path, 'src'), { recursive: true })
    writeFileSync(join(this.#folder.path, 'package.json'), '{ "type": "module" }')
    symlinkSync(join(ROOT, 'node_modules'), join(this.#folder.path, 'node_modules'))
    for (const edit of edits) this.#applyEdit(edit)
    if (edits.some(({ file }) => file.endsWith('.lua'))) this.#generateLuaScripts()
    this.source = pathToFileURL(join(this.#folder.path, 'src/index.ts')).href
  }

  [Symbol.dispose](): void {
    this.#folder[Symbol.dispose]()
  }

  #applyEdit({ file, from, to }: Edit): void {
    const path = join(this.#folder.path, 'src', file)
    const text = readFileSync(path, 'utf8')
    if (text.split(from).length !== 2)
      throw new Error(`cannot apply the mutant: src/${file} must contain this text exactly once: ${from}`)
    writeFileSync(
      path,
      text.replace(from, () => to),
    )
  }

  #generateLuaScripts(): void {
    const generatorPath = join(ROOT, 'tools/build/build-lua.mjs')
    const { status, stderr } = spawnSync(process.execPath, [generatorPath, '--root', this.#folder.path], {
      encoding: 'utf8',
    })
    if (status !== 0) throw new Error(`generating the mutant's Lua scripts failed:\n${stderr}`)
  }
}
