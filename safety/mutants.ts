/** Locks that are broken on purpose: a safety run that does not find them is worth nothing. */
import { spawnSync } from 'node:child_process'
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Acks } from './acks.js'
import { COMMAND_FAULTS, lateBytes, LINK_FAULTS, WORKER_FAULTS } from './faults.js'
import type { Check } from './findings.js'
import { Folder } from './folder.js'
import type { Manners } from './messages.js'
import { BRISK, GREEDY, HASTY, RENEWING, USUAL } from './manners.js'
import { DATABASE_MUTANTS } from './mutants-databases.js'
import { DEPLOYMENT_MUTANTS } from './mutants-deployments.js'
import { ZOOKEEPER_MUTANTS } from './mutants-zookeeper.js'
import type { Fault } from './scene.js'
import type { ShapeName } from './shape.js'
import type { Kind } from './things.js'

export interface Mutant {
  readonly name: string
  readonly what: string
  readonly kind: Kind
  /** Where it is tried; undefined: on a single server. */
  readonly shape?: ShapeName | undefined
  /** What grants wait for where there are replicas; undefined: all that are connected. */
  readonly acks?: Acks | undefined
  /** The watchdog's TTL; undefined: that of the shape. */
  readonly watchdogMs?: number | undefined
  readonly edits: readonly Edit[]
  /** Those that bring it out; none: it comes out while nothing is broken. */
  readonly faults: readonly (Fault | undefined)[]
  readonly manners: Manners
  /** The checks of which one must find it. */
  readonly caughtBy: readonly Check[]
}

/** A change of one file of `src`; the words must be there exactly once. */
interface Edit {
  readonly file: string
  readonly from: string
  readonly to: string
}

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const FAULTS = { ...WORKER_FAULTS, ...LINK_FAULTS, ...COMMAND_FAULTS }
const LUA = 'stores/redis/lua'

/**
 * Among them are the classic ones: a release that does not look whose lock it is (`release-blind`), nor a renewal
 * (`renew-blind`); a wake-up taken for a grant (`message-is-grant`); a message before the release (`message-first`); a
 * deadline that counts from the reply (`reply-deadline`); permits of the dead that stay out (`permits-of-the-dead`); a fence
 * inside the key that expires (`token-mortal`), or raised by writes only (`fence-unsealed`). A quorum whose member
 * restarts empty is no bug of a lock, and made to happen in `shown/`.
 */
export const MUTANTS: readonly Mutant[] = [
  {
    name: 'release-blind',
    what: 'the release does not look whose lock it is',
    kind: 'lock',
    edits: [
      {
        file: `${LUA}/include/release-owner.lua`,
        from: `found = redis.call('hdel', lock, owner)`,
        to: `found = redis.call('del', lock)`,
      },
    ],
    faults: [FAULTS.lostAcquireReplies, FAULTS.stopWorker],
    manners: USUAL,
    caughtBy: ['overlap', 'server', 'theft'],
  },
  {
    name: 'release-mute',
    what: 'a release tells nobody',
    kind: 'lock',
    edits: [{ file: `${LUA}/lock/release.lua`, from: `if released == 1 then`, to: `if released == 2 then` }],
    faults: [],
    manners: BRISK,
    caughtBy: ['wakeup'],
  },
  {
    name: 'message-first',
    what: 'a release tells the waiters before it gives the lock up, in a command of its own',
    kind: 'lock',
    edits: [
      {
        file: `${LUA}/lock/release.lua`,
        from: `local lock = KEYS[1]`,
        to: `local lock = KEYS[1] if ARGV[1] == '' then redis.call(ARGV[3], ARGV[2], '0') return 0 end`,
      },
      { file: `${LUA}/lock/release.lua`, from: `if released == 1 then`, to: `if released == 2 then` },
      {
        file: 'stores/redis/handlers/lock.ts',
        from: `runner.send(scripts.lockRelease, args, delivery)`,
        to: `runner
        .send(scripts.lockRelease, { ...args, owner: '' }, delivery)
        .then(() => runner.send(scripts.lockRelease, args, delivery))`,
      },
    ],
    faults: [],
    manners: BRISK,
    caughtBy: ['wakeup'],
  },
  {
    name: 'message-is-grant',
    what: 'who is woken takes the lock for granted',
    kind: 'lock',
    edits: [
      {
        file: 'stores/redis/handlers/lock.ts',
        from: `return withBusyFallback(runner.send(scripts.lockAcquire, args, delivery), runner, {`,
        to: `const asked = ((globalThis as any).asked ??= new Set())
    if (asked.has(owner)) {
      const at = performance.now()
      Object.assign(delivery, { sends: 1, firstSentAtMs: at, lastSentAtMs: at, once: true })
      return Promise.resolve({ outcome: 'granted' as const })
    }
    asked.add(owner)
    return withBusyFallback(runner.send(scripts.lockAcquire, args, delivery), runner, {`,
      },
    ],
    faults: [],
    manners: USUAL,
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'no-second-look',
    what: 'who has just subscribed does not look again, and misses what happened in between',
    kind: 'lock',
    edits: [
      {
        file: 'lease/waiting/wakeup-subscription.ts',
        from: `if (live) this.#hear('resync')`,
        to: `if (live) this.#live = true`,
      },
      // Until the subscription is confirmed it polls, which would find the lock free, too.
      {
        file: 'lease/waiting/lock-queue.ts',
        from: `() => this.#listening.live && !typeOf`,
        to: `() => !typeOf`,
      },
    ],
    faults: [],
    manners: BRISK,
    caughtBy: ['wakeup'],
  },
  {
    name: 'mutex-release-blind',
    what: 'the release of a mutex does not look whose it is',
    kind: 'mutex',
    edits: [
      {
        file: `${LUA}/mutex/release.lua`,
        from: `local ours = holder == ARGV[1]`,
        to: `local ours = holder and ARGV[1]`,
      },
    ],
    faults: [FAULTS.lostAcquireReplies, FAULTS.stopWorker],
    manners: USUAL,
    caughtBy: ['overlap', 'server', 'theft'],
  },
  {
    name: 'renew-blind',
    what: 'the renewal does not look whose lock it is',
    kind: 'lock',
    edits: [{ file: `${LUA}/lock/renew.lua`, from: `if held == 1 then`, to: `if held then` }],
    faults: [FAULTS.force],
    manners: GREEDY,
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'theft-ignored',
    what: 'a holder whose renewal finds the key gone keeps its lease until the deadline',
    kind: 'lock',
    // On a busy machine, stalls would use up the rest of a shorter lease.
    watchdogMs: 4_000,
    edits: [
      {
        file: 'lease/hold/watchdog.ts',
        from: `else hold.vanished()`,
        to: `else if (result === undefined) hold.vanished()`,
      },
    ],
    faults: [FAULTS.force],
    manners: RENEWING,
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'acquire-blind',
    what: 'the acquire of a busy lock does not look whose it is',
    kind: 'lock',
    edits: [
      {
        file: `${LUA}/lock/acquire.lua`,
        from: `local held = redis.call('hget', lock, owner)`,
        to: `local held = redis.call('hlen', lock) > 0 and '1'`,
      },
    ],
    faults: [FAULTS.cutLinks],
    manners: USUAL,
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'handed-on-early',
    what: 'the next caller of the process has the lock when a nested lease ends, and not the last one',
    kind: 'lock',
    edits: [
      {
        file: 'lease/hold/lease.ts',
        from: `last && !hold.inTransaction && releaseOwner === endHold`,
        to: `!hold.inTransaction && releaseOwner === endHold`,
      },
      { file: 'lease/waiting/hand-off.ts', from: `&& count === 1 && fresh`, to: `&& count > 0 && fresh` },
    ],
    faults: [],
    manners: { greed: 0, haste: 0, leased: 0, restMs: 5 },
    caughtBy: ['overlap', 'canary'],
  },
  {
    name: 'nested-unsent',
    what: 'the end of a nested lease is not sent to the server',
    kind: 'lock',
    edits: [
      {
        file: 'lease/hold/release.ts',
        from: `if (hold.frozen ||`,
        to: `if (count > 0 || hold.frozen ||`,
      },
    ],
    faults: [],
    manners: BRISK,
    caughtBy: ['count'],
  },
  {
    name: 'reply-deadline',
    what: 'the local deadline counts from the reply, without an allowance for drift',
    kind: 'lock',
    edits: [
      {
        file: 'lease/hold/hold.ts',
        from: `const endMs = sentAtMs + ttlMs - this.allowance(ttlMs)`,
        to: `const endMs = this.#clock.now() + ttlMs + 0 * sentAtMs`,
      },
    ],
    faults: [FAULTS.slowReplies],
    manners: { greed: 0.8, haste: 0, leased: 1, restMs: 60 },
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'no-compensation',
    what: 'a call that gives up without an answer undoes nothing',
    kind: 'lock',
    edits: [
      {
        file: 'lease/hold/compensation.ts',
        from: `if (answered || this.#closed) return`,
        to: `if (!answered) return`,
      },
    ],
    faults: [FAULTS.heldRepliesToAll],
    manners: HASTY,
    caughtBy: ['ghost'],
  },
  {
    name: 'tombstone-blind',
    what: 'an acquire that comes after the end of its owner takes the lock',
    kind: 'lock',
    edits: [
      {
        file: `${LUA}/lock/acquire.lua`,
        from: `redis.call('exists', lock, KEYS[2], KEYS[3])`,
        to: `redis.call('exists', lock, KEYS[3])`,
      },
    ],
    // What is left is judged by its time, which begins anew with each fault.
    faults: [lateBytes(500, 700), undefined],
    // The late acquire has to find the lock free, so nobody waits for it or holds it long.
    manners: { ...HASTY, haste: 1, restMs: 800 },
    caughtBy: ['ghost'],
  },
  {
    name: 'deadline-unseen',
    what: 'the holder does not give up at its deadline',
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
    manners: GREEDY,
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'spin-release-blind',
    what: 'the release of a spin lock does not look whose lock it is',
    kind: 'spin',
    edits: [
      {
        file: `${LUA}/include/release-owner.lua`,
        from: `local found = redis.call('hdel', lock, owner)`,
        to: `local found = redis.call('del', lock)`,
      },
    ],
    faults: [FAULTS.lostAcquireReplies, FAULTS.stopWorker],
    manners: USUAL,
    caughtBy: ['overlap', 'server', 'theft'],
  },
  {
    name: 'queue-turned',
    what: 'who comes to a fair lock stands in front of the others',
    kind: 'fair',
    edits: [
      {
        file: `${LUA}/include/fair/enqueue.lua`,
        from: `redis.call('rpush', queue, owner)`,
        to: `redis.call('lpush', queue, owner)`,
      },
    ],
    faults: [FAULTS.cutLinks],
    manners: USUAL,
    caughtBy: ['order'],
  },
  {
    name: 'token-still',
    what: 'the token of a fenced lock does not grow',
    kind: 'fenced',
    edits: [
      {
        file: `${LUA}/fenced/acquire.lua`,
        from: `local token = redis.call('incr', KEYS[3])`,
        to: `local token = redis.call('exists', KEYS[3]) == 0 and redis.call('incr', KEYS[3]) or 1`,
      },
    ],
    faults: [FAULTS.cutLinks],
    manners: USUAL,
    caughtBy: ['token'],
  },
  {
    name: 'token-mortal',
    what: 'the counter of tokens ends with the time of a lease, and begins anew',
    kind: 'fenced',
    edits: [
      {
        file: `${LUA}/fenced/acquire.lua`,
        from: `local token = redis.call('incr', KEYS[3])`,
        to: `local token = redis.call('incr', KEYS[3]) redis.call('pexpire', KEYS[3], ARGV[3])`,
      },
    ],
    faults: [FAULTS.stopWorker, FAULTS.killWorker],
    manners: USUAL,
    caughtBy: ['token'],
  },
  {
    name: 'fence-down',
    what: 'the fence lets everybody pass',
    kind: 'fenced',
    edits: [
      { file: `${LUA}/guard/access.lua`, from: `if tonumber(ARGV[1]) < floor then`, to: `if false then` },
    ],
    faults: [FAULTS.stopWorker, FAULTS.blockWorker],
    manners: GREEDY,
    caughtBy: ['fence'],
  },
  {
    name: 'fence-unsealed',
    what: 'the fence is raised by writes only, not by reads',
    kind: 'fenced',
    edits: [
      {
        file: `${LUA}/guard/access.lua`,
        from: `elseif tonumber(ARGV[1]) > floor then`,
        to: `elseif step ~= 'read' and tonumber(ARGV[1]) > floor then`,
      },
    ],
    faults: [FAULTS.stopWorker, FAULTS.blockWorker],
    manners: GREEDY,
    caughtBy: ['fence'],
  },
  {
    name: 'reader-unasked',
    what: 'a reader is let in beside a writer',
    kind: 'read-write',
    edits: [
      {
        file: `${LUA}/read/acquire.lua`,
        from: `local busy = mode ~= 'read' and`,
        to: `local busy = mode == 'none' and`,
      },
    ],
    faults: [FAULTS.cutLinks],
    manners: USUAL,
    caughtBy: ['overlap'],
  },
  {
    name: 'writer-unasked',
    what: 'a writer is let in beside readers',
    kind: 'read-write',
    edits: [
      {
        file: `${LUA}/write/acquire.lua`,
        from: `if found == 0 or onlyReserved then`,
        to: `if count == 1 and redis.call('hget', lock, 'mode') ~= 'write' then`,
      },
    ],
    faults: [FAULTS.cutLinks],
    manners: USUAL,
    caughtBy: ['overlap'],
  },
  {
    name: 'reader-unrenewed',
    what: 'the renewal of a reader leaves its hold to expire',
    kind: 'read-write',
    edits: [
      {
        file: `${LUA}/read/renew.lua`,
        from: `and extendTtl(firstHoldKey, redis.call) then`,
        to: `and redis.call('exists', holdKey(lock, owner, 1)) == 1 then`,
      },
    ],
    faults: [FAULTS.cutLinks],
    manners: { greed: 0.5, haste: 0, leased: 0, restMs: 60 },
    caughtBy: ['server', 'overlap'],
  },
  {
    name: 'permit-short',
    what: 'who wants two permits is content if there is one',
    kind: 'permits',
    edits: [
      {
        file: `${LUA}/permits/acquire.lua`,
        from: `local reply = available < requested and`,
        to: `local reply = available < 1 and`,
      },
    ],
    faults: [FAULTS.cutLinks],
    manners: USUAL,
    caughtBy: ['overlap'],
  },
  {
    name: 'permits-of-the-dead',
    what: 'permits of holders that died are never there again',
    kind: 'permits',
    edits: [
      {
        file: `${LUA}/include/permits/expiry.lua`,
        from: `return redis.call('zrangebyscore', leases, '-inf', atMs, 'limit', 0, limit)`,
        to: `return {}`,
      },
    ],
    faults: [FAULTS.killWorker],
    manners: USUAL,
    caughtBy: ['regrant'],
  },
  {
    name: 'multi-part',
    what: 'of several locks only the first must be free',
    kind: 'multi',
    edits: [
      {
        file: `${LUA}/multi/acquire.lua`,
        from: `if not held[i] and redis.call('exists', lock) == 1 then`,
        to: `if i == 1 and not held[i] and redis.call('exists', lock) == 1 then`,
      },
    ],
    faults: [FAULTS.cutLinks],
    manners: USUAL,
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'latch-twice',
    what: 'a count-down that is sent again counts once more',
    kind: 'mutex',
    edits: [{ file: `${LUA}/latch/count-down.lua`, from: `\nif record then`, to: `\nif false then` }],
    faults: [FAULTS.lostLatchReplies],
    manners: USUAL,
    caughtBy: ['latch'],
  },
  {
    name: 'semaphore-twice',
    what: 'bare permits are taken once more when the request is sent again',
    kind: 'mutex',
    edits: [{ file: `${LUA}/semaphore/acquire.lua`, from: `\nif record then`, to: `\nif false then` }],
    faults: [FAULTS.lostPermitReplies],
    manners: USUAL,
    caughtBy: ['bare'],
  },
  {
    name: 'reservation-ignored',
    what: 'a grant ignores the reservation of a starving waiter',
    kind: 'read-write',
    edits: [
      {
        file: `${LUA}/include/reservation.lua`,
        from: `return tonumber(waitedMs) < tonumber(theirWaitedMs) and`,
        to: `return false and`,
      },
    ],
    faults: [FAULTS.distantWorker],
    manners: BRISK,
    caughtBy: ['starvation'],
  },
  ...DEPLOYMENT_MUTANTS,
  ...DATABASE_MUTANTS,
  ...ZOOKEEPER_MUTANTS,
]

/** A copy of `src` with the mutant's changes. */
export class BrokenCopy implements Disposable {
  /** The file to load Holdfast from. */
  readonly source: string
  readonly #folder = new Folder('holdfast-mutant-')

  constructor({ edits }: Mutant) {
    cpSync(join(ROOT, 'src'), join(this.#folder.path, 'src'), { recursive: true })
    writeFileSync(join(this.#folder.path, 'package.json'), '{ "type": "module" }')
    symlinkSync(join(ROOT, 'node_modules'), join(this.#folder.path, 'node_modules'))
    for (const edit of edits) this.#apply(edit)
    if (edits.some(({ file }) => file.endsWith('.lua'))) this.#generate()
    this.source = pathToFileURL(join(this.#folder.path, 'src/index.ts')).href
  }

  [Symbol.dispose](): void {
    this.#folder[Symbol.dispose]()
  }

  #apply({ file, from, to }: Edit): void {
    const path = join(this.#folder.path, 'src', file)
    const text = readFileSync(path, 'utf8')
    if (text.split(from).length !== 2) throw new Error(`src/${file} has not once: ${from}`)
    writeFileSync(
      path,
      text.replace(from, () => to),
    )
  }

  #generate(): void {
    const tool = join(ROOT, 'tools/build/build-lua.mjs')
    const { status, stderr } = spawnSync(process.execPath, [tool, '--root', this.#folder.path], {
      encoding: 'utf8',
    })
    if (status !== 0) throw new Error(`the scripts of a mutant cannot be generated:\n${stderr}`)
  }
}
